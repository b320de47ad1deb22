/** Decides which version a mirror's entry gets from a read of the store. Pure. */
import { compareVersions, type Version } from '@troupe/crdt/spi'
import type { Peeked } from '@troupe/persistence'

/**
 * Returns the version under which to write what was read, or undefined if the read proves nothing. `before` is the
 * version in the local map when the read began, and `now` the one that it has now.
 *
 * The map holds only stored states, so the read is at least as new as `before`, unless the store has gone back.
 */
export function versionAfterRead(
  { generation, revision }: Pick<Peeked, 'generation' | 'revision'>,
  before: Version | undefined,
  now: Version | undefined,
): Version | undefined {
  // An absent record ends only the generation that was known before the read. A later one may have begun since.
  if (revision === 0) return before && { ...before, revision: Number.MAX_SAFE_INTEGER }
  const version = { era: now?.era ?? 0, generation, revision }
  if (now === undefined || compareVersions(version, now) >= 0) return version
  const hasGoneBack = before !== undefined && compareVersions(before, now) === 0
  return hasGoneBack ? { ...version, era: now.era + 1 } : undefined
}
