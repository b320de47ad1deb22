// For Troupe's own packages. It may change in any release.
import { BoundedCounter, dropEarlierSums } from './bounded-counter.ts'
import { dropEarlierCounts, type IsOld, type SlotCounter } from './internal/slot-counter.ts'

export { grantCallsOf } from './bounded-counter.ts'

/**
 * Removes a counter's totals from before its key was created again. True if anything was removed.
 * It cannot reset or lower a counter, because the removal does not replicate.
 */
export function dropEarlierLife(counter: SlotCounter | BoundedCounter, isOld: IsOld): boolean {
  return counter instanceof BoundedCounter
    ? dropEarlierSums(counter, isOld)
    : dropEarlierCounts(counter, isOld)
}
