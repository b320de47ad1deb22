import type { Mutant } from './mutant.ts'

const driver = 'packages/replicator/src/driver'
const tests = ['test/troupe/app/evicted-writes']

/** The handover of an evicted node's writes. */
export const evictionMutants: readonly Mutant[] = [
  {
    name: 'eviction: the notes of recent changes are dropped during a partition',
    file: `${driver}/evicted-sender.ts`,
    search: '&& this.#haveChangesSpread(periodMs))',
    replacement: '&& periodMs > 0)',
    tests,
  },
  {
    name: 'eviction: a handover creates a key that has expired',
    file: `${driver}/evicted-collector.ts`,
    search: 'from > 0 || change.mayCreate',
    replacement: 'from >= 0',
    tests,
  },
  {
    name: 'eviction: the members forget deletions while they await a handover',
    file: 'packages/replicator/src/housekeeping/housekeeping.ts',
    search: '!this.awaitedHandovers.isEmpty && BEGINS_TO_FORGET.has(step)',
    replacement: 'false',
    tests,
  },
  {
    name: 'eviction: a node that is stopped during a partition hands over the writes of its stop handlers',
    file: `${driver}/shutdown.ts`,
    search: 'this.#isStoppingActors = true',
    replacement: '',
    tests,
  },
]
