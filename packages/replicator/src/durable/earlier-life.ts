import {
  BoundedCounter,
  type Crdt,
  encodeState,
  GCounter,
  mergeState,
  PNCounter,
  type Replica,
} from '@troupe/crdt'

/**
 * Whether a stored counter is from before its key expired and was written again. Such a counter has totals in place
 * of event numbers, so a merge would hide the new counts behind the old ones.
 *
 * `current` has all that `members` had counted when the copy was stored. So a higher total of one of them is from an earlier life.
 */
export function isEarlierLife(
  stored: Crdt,
  current: Crdt,
  members: readonly string[],
  replica: Replica,
): boolean {
  if (stored instanceof BoundedCounter && current instanceof BoundedCounter) {
    const both = BoundedCounter.create(replica)
    mergeState(both, encodeState(current))
    const { changes } = both
    mergeState(both, encodeState(stored))
    return [...both.changedSince(changes)].some((id) => members.includes(id))
  }
  if (!hasTotals(stored) || !hasTotals(current)) return false
  return members.some((member) => {
    const [then, now] = [stored.countsOf(member), current.countsOf(member)]
    return then.up > now.up || then.down > now.down
  })
}

function hasTotals(value: Crdt): value is GCounter | PNCounter {
  return value instanceof GCounter || value instanceof PNCounter
}
