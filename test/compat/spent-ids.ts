// The values of the `spent-ids` fixture: what nodes with the feature `SpentIds` send and store.
import { GCounter, HybridClock } from '@troupe/crdt'
import { takeOver } from '@troupe/crdt/spi'
import { encodeFact, type Fact } from '../../packages/replicator/src/wire/facts.ts'
import type { ReplicatorMessage } from '../../packages/replicator/src/wire/protocol.ts'

export const ID_FACTS: readonly Fact[] = ['stores 00ff', 'merged', 'other left'].map((name) => ({
  kind: 'Ids',
  name,
  at: 0,
}))

export const ID_MESSAGES: readonly ReplicatorMessage[] = [
  { type: 'Ages', number: 1, ages: ID_FACTS.map((fact) => encodeFact(fact, 5)) },
  { type: 'Step', round: 2, step: 'Spent', names: ['"uid-1"\nvues/é'] },
  { type: 'Step', round: 3, step: 'Drop', names: ['"uid-1"\nvues/é'] },
]

export function counterOf(replica: string): GCounter {
  return GCounter.create(new HybridClock(replica, { wallMs: () => 0 }))
}

/** A counter at 55. The node `leader` has taken over ten devices, some of them into its second slot. */
export function counterWithEstate(): GCounter {
  const counter = counterOf('leader')
  for (let up = 1; up <= 10; up++) {
    counter.mergeCounts(`device-${up}`, { up, down: 0 })
    takeOver(counter, `device-${up}`, 'leader')
  }
  return counter
}
