import type { Mutant } from './mutant.ts'

const at = (file: string): string => `packages/cluster/src/${file}.ts`
const tests = ['test/simulation/links.test']
const order = "each receiver gets each sender's messages in order and without duplicates while"
const ends = 'a watcher gets Terminated exactly once, and no later message from the'

/** What links lose, double or reorder: found by breaking them all the time. */
export const brokenLinkMutants: readonly Mutant[] = [
  {
    name: 'what waits is sent again with the next link',
    file: at('links/outbound-queue'),
    search: '      this.#queuedBytes -= each.size\n      take(each)',
    replacement: '      this.#queuedBytes -= each.size\n      take(each)\n      take(each)',
    tests,
    simulation: order,
  },
  {
    name: 'watches are not sent again',
    file: at('death-watch/system-messages'),
    search: 'Math.min(this.#sentUpTo, before - 1)',
    replacement: 'Math.min(0, before - 1)',
    tests,
    simulation: ends,
  },
  {
    name: 'what is told now overtakes what waits',
    file: at('links/outbound-stream'),
    search:
      "    if (state.at !== 'Open' || this.#isCongested || this.#queue.count > 0) {\n      this.#queue.addUserMessage",
    replacement: "    if (state.at !== 'Open') {\n      this.#queue.addUserMessage",
    tests,
    simulation: order,
  },
  {
    name: 'what was sent counts as acknowledged',
    file: at('death-watch/system-messages'),
    search: '    if (upTo > this.#sentUpTo) return\n',
    replacement: '    upTo = this.#sentUpTo\n',
    tests,
    simulation: ends,
  },
  {
    name: 'the end of an actor overtakes its last words',
    file: at('remote/association'),
    search: 'this.#stream(channel.stream).post(this.#toReliableMessage(channel, message, uid))',
    replacement: "this.#stream('control').post(this.#toReliableMessage(channel, message, uid))",
    tests,
    simulation: ends,
  },
]
