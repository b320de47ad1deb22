import type { EncodedFact } from '../wire/facts.ts'

/**
 * Returns the remnants that a stored copy still tracks although the cluster has forgotten them since they became
 * inactive.
 *
 * A copy that has rested brings back the ids that were dropped meanwhile, and the members forget them again. A node that
 * leaves before then stores them. If its successor tracked them too, they would return in every deploy.
 */
export function forgottenRemnantsIn(ages: readonly EncodedFact[]): ReadonlySet<string> {
  const forgottenAgeMs = new Map<string, number>()
  for (const { kind, name, ageMs } of ages)
    if (kind === 'Forgotten') forgottenAgeMs.set(name, ageMs)
  const forgotten = ages.filter(
    ({ kind, name, ageMs }) =>
      kind === 'Inactive' && (forgottenAgeMs.get(name) ?? Infinity) <= ageMs,
  )
  return new Set(forgotten.map(({ name }) => name))
}
