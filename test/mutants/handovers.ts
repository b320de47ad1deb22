import type { Mutant } from './mutant.ts'

const at = (name: string): string => `packages/cluster/src/singleton/${name}.ts`
const handovers = ['test/cluster/singleton-handover']
const machines = ['packages/cluster/src/singleton']

/** Messages that a singleton loses, repeats or reorders when it moves or fails. */
export const handoverMutants: readonly Mutant[] = [
  {
    name: 'handover: messages in flight are not awaited',
    file: at('sender-tracker'),
    search: "if (state === 'Watching') return false",
    replacement: "if (state === 'Watching') continue",
    tests: handovers,
  },
  {
    name: 'handover: a watch in flight is not awaited',
    file: at('sender-tracker'),
    search: 'now < state + this.#waitMs',
    replacement: 'false',
    tests: machines,
  },
  {
    name: 'handover: the successor starts without the backlog',
    file: at('singleton-manager'),
    search: "if (this.#backlogState !== 'None') return this.#requestTakeOver()",
    replacement: '',
    tests: handovers,
  },
  {
    name: 'handover: a node that the backlog has passed may start',
    file: at('singleton-manager'),
    search: 'if (this.#handedOverNodes.has(nodeKey(from))) return []',
    replacement: '',
    tests: machines,
  },
  {
    name: 'handover: the backlog goes to a node that has left',
    file: at('singleton-manager'),
    search: '.find((node) =>\n      this.#isStaying(node),\n    )',
    replacement: '.at(0)',
    tests: machines,
  },
  {
    name: 'handover: the stash stays behind',
    file: at('backlog'),
    search: 'this.#awaitsStash = withStash && ',
    replacement: 'this.#awaitsStash = false && ',
    tests: handovers,
  },
  {
    name: 'handover: a slow cleanup uses up the time of the backlog',
    file: at('singleton-manager'),
    search: 'this.#backlogDeadline = undefined',
    replacement: '',
    tests: handovers,
  },
  {
    name: 'handover: the node exits as soon as a slow cleanup has ended',
    file: at('singleton-manager-actor'),
    search: "if (backlog === 'AwaitingStash')",
    replacement: 'if (false)',
    tests: handovers,
  },
  {
    name: 'handover: a stashed message of its own moves',
    file: at('backlog'),
    search: 'else if (!this.#earlierMessages.includes(message)) return undefined',
    replacement: '',
    tests: handovers,
  },
  {
    name: 'handover: the running handler is stopped by force',
    file: at('singleton-manager-actor'),
    search:
      'if (this.#manager.hasSuccessor)\n          this.#backlog.detachFromMailbox(this.#singleton.stopMessage === undefined)',
    replacement: '',
    tests: handovers,
  },
  {
    name: 'handover: a stash moves after the stop message has handled it',
    file: at('singleton-manager-actor'),
    search: '(!hasObeyed && ',
    replacement: '(',
    tests: handovers,
  },
  {
    name: 'handover: a leaving node drops its buffer',
    file: at('singleton-proxy-actor'),
    search: 'if (!this.#isFlushing()) request',
    replacement: 'if (true) request',
    tests: handovers,
  },
  {
    name: 'handover: the buffer holds one second',
    file: at('cluster-singleton'),
    search: 'bufferSize: 50_000',
    replacement: 'bufferSize: 1_000',
    tests: handovers,
  },
  {
    name: 'handover: a long poll keeps the singleton away',
    file: at('singleton-manager-actor'),
    search: 'isWaiting &&',
    replacement: 'false &&',
    tests: handovers,
  },
  {
    name: 'handover: work accepted during a long poll loses its result',
    file: at('singleton-manager-actor'),
    search: 'this.#pipeDeadline = Math.min(deadline, this.#pipeDeadlineMax)',
    replacement: '',
    tests: handovers,
  },
  {
    name: 'handover: a throw drops the mailbox',
    file: at('singleton-manager-actor'),
    search: 'this.#isStopping || isRetried',
    replacement: 'this.#isStopping',
    tests: handovers,
  },
  {
    name: 'handover: a stashed message fails one instance after another',
    file: at('singleton-manager-actor'),
    search: 'this.#backlog.consumedCount > 0',
    replacement: 'true',
    tests: handovers,
  },
]
