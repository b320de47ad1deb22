import type { Mutant } from './mutant.ts'

const crdt = (file: string): string => `packages/crdt/src/${file}.ts`
const replicator = (file: string): string => `packages/replicator/src/${file}.ts`
const convergence = ['test/simulation/replicator-convergence.test']
const removals = ['test/simulation/replicator-removals.test']
const impressions = ['test/simulation/replicator-impressions.test']
const writers = ['test/simulation/replicator-writers.test']
const merging = ['test/simulation/replicator-merging.test']
const replies = {
  tests: ['test/simulation/replicator-replies.test'],
  simulation: "each reply of the replicator is true from a node's first instruction to its last",
}
const equal = 'after a partition of five nodes with writes on all sides'
const removed = 'the removal of a map entry'
const outlives = 'a write acknowledged by a majority survives the loss of the writing'
const counted = 'impressions acknowledged by a majority are neither lost nor counted twice when'

/** Replicated values and how they spread: what is lost, doubled, or comes back. */
export const replicationMutants: readonly Mutant[] = [
  {
    name: 'a map forgets its removals at once',
    file: crdt('lww-map'),
    search: '    if (known !== undefined && !isLater(entry, known)) return false\n',
    replacement:
      '    if (known !== undefined && !known.isRemoved && !isLater(entry, known)) return false\n',
    tests: removals,
    simulation: removed,
  },
  {
    name: 'an update does not read first',
    file: replicator('driver/calls'),
    search: 'this.#read(key, readFirst).then(update)',
    replacement: 'this.#read(key, readLocal).then(update)',
    tests: removals,
    simulation: 'a map removal that follows a majority read and is acknowledged by',
  },
  {
    name: 'replies: a failed readFirst runs its callback',
    file: replicator('driver/calls'),
    search: 'this.#read(key, readFirst).then(update)',
    replacement: 'this.#read(key, readFirst).then(update, update)',
    tests: ['test/replicator/failed-calls.test'],
  },
  {
    name: 'replies: a retry of an untimed write counts the peers that have no backlog',
    file: replicator('driver/untimed-writes'),
    search: 'dissemination.queueUnsentChanges(entry, from)',
    replacement: '',
    tests: ['test/replicator/untimed-writes.test'],
  },
  {
    name: 'replies: an untimed write resolves unconfirmed',
    file: replicator('driver/calls'),
    search: 'if (isUntimed(level)) return unconfirmedError(key, env.hasLeft())',
    replacement: '',
    tests: ['test/replicator/untimed-writes.test'],
  },
  {
    name: 'stock: a sale is not confirmed by a majority',
    file: replicator('bounded-counters'),
    search: "if (type !== 'UpdateSuccess') giveUp()",
    replacement: 'if (!type) giveUp()',
    tests: ['test/replicator/bounded-counters.test'],
  },
  {
    name: 'stock: a refund travels without its decrement',
    file: replicator('bounded-counters'),
    search: '  counter.increment(1)\n  counter.decrement(1)\n',
    replacement: '',
    tests: ['test/replicator/bounded-counters.test'],
  },
  {
    name: 'replies: peers count as having a write from before the join',
    file: replicator('replicator'),
    search: 'this.#dissemination.queueUnsentChanges(entry, from)',
    replacement: '',
    ...replies,
  },
  {
    name: 'replies: a write after the leave succeeds',
    file: replicator('driver/shutdown'),
    search: '(this.#hasHandedOver || this.#cluster.isShutDown) && !this.#isLastMember',
    replacement: 'false',
    ...replies,
  },
  {
    name: 'a counter adds what arrives',
    file: crdt('internal/slot-counter'),
    search: '    if (up > slot.up || down > slot.down) this.#raise(slot, up, down)\n',
    replacement:
      '    if (up > slot.up || down > slot.down) this.#raise(slot, slot.up + up, down)\n',
    tests: impressions,
    simulation: counted,
  },
  {
    name: 'a majority is half of all',
    file: replicator('consistency'),
    search: '  const majority = Math.floor((members + kept) / 2) + 1',
    replacement: '  const majority = Math.floor((members + kept) / 2)',
    tests: impressions,
    simulation: counted,
  },
  {
    name: 'the acknowledgement of one change counts for those before it',
    file: replicator('exchange/peer'),
    search: 'if (sent.from <= lag.from) lag.from = sent.upTo\n',
    replacement: 'if (sent.from >= 0) lag.from = sent.upTo\n',
    tests: writers,
    simulation: outlives,
  },
  {
    name: 'a register keeps what arrived last',
    file: crdt('lww-register'),
    search: 'if (!this.#replica.observe(stamp) || !isWinner) return false',
    replacement:
      'if (!this.#replica.observe(stamp) || (!isWinner && value === this.#content?.value)) return false',
    tests: convergence,
    simulation: equal,
  },
  {
    name: 'a clock forgets the stamps it has seen',
    file: crdt('hybrid-clock'),
    search: '    this.#wallMs = wallMs\n    this.#counter = counter\n    return true\n',
    replacement: '    return true\n',
    tests: convergence,
    simulation: equal,
  },
  {
    name: 'a deletion on disk counts however old it is',
    file: replicator('recovery/restore-rules'),
    search: 'record.deletedAt <',
    replacement: 'Infinity <',
    tests: ['test/replicator/deleting.test'],
  },
  {
    name: 'a store does not grow old while its node looks for the others',
    file: replicator('recovery/recovery'),
    search: 'if (this.#isStoreStale || this.#downtimeMs <= this.#storeAgeMaxMs) return',
    replacement: 'if (this.#isStoreStale || this.#downtimeMs <= Infinity) return',
    tests: ['test/replicator/durable.test'],
  },
  {
    name: 'a node that waits for one member passes nothing on',
    file: replicator('driver/change-receiver'),
    search: 'members.isSynced || (source !== undefined && members.hasSyncedFrom(source))',
    replacement: 'members.isSynced',
    tests: ['test/replicator/overlays.test'],
  },
  {
    name: 'local writes are never merged',
    file: replicator('driver/send-scheduler'),
    search: 'this.#batching.countWrite()',
    replacement: '',
    tests: merging,
    simulation: 'the replicator merges sustained local writes into few deltas, and still sends',
  },
  {
    name: 'local writes wait beside a majority write',
    file: replicator('driver/send-scheduler'),
    search: 'this.#pendingWrites.isEmpty && ',
    replacement: '',
    tests: merging,
    simulation: 'the replicator merges sustained local writes into few deltas, and still sends',
  },
  {
    name: 'merged writes wait for anti-entropy',
    file: replicator('driver/send-scheduler'),
    search: 'isMerging)) this.flushLater()',
    replacement: 'isMerging) && !isMerging) this.flushLater()',
    tests: merging,
    simulation: 'the replicator merges sustained local writes into few deltas, and still sends',
  },
  {
    name: 'a single burst starts merging',
    file: replicator('exchange/write-batching'),
    search: 'isSameInterval && this.#writesInWindow',
    replacement: 'this.#writesInWindow',
    tests: ['exchange/write-batching.test'],
  },
]
