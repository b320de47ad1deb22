import type { Blame } from './guard.ts'

/** One incident in which application code blocked or crashed a node. */
export interface Culprit extends Blame {
  /** A hash of the entity, the method and the attempt id. */
  readonly key: string
  /** The uid of the node's incarnation. */
  readonly node: string
}

/** Parses the stored list of incidents. The list is advisory, so an unknown format counts as empty. */
export function decodeCulprits(value: string | undefined): readonly Culprit[] {
  try {
    const { format, culprits } = JSON.parse(value ?? '') as { format: unknown; culprits: unknown[] }
    return format === FORMAT ? culprits.filter(isCulprit) : []
  } catch {
    return []
  }
}

export function encodeCulprits(culprits: readonly Culprit[]): string {
  return JSON.stringify({ format: FORMAT, culprits })
}

export function withCulprit(culprits: readonly Culprit[], added: Culprit): readonly Culprit[] {
  const { key, node, at, reason } = added
  const kept = culprits.filter((each) => each.key !== key && !isExpired(each, at))
  return [...kept, { key, node, at, reason: reason.slice(0, REASON_LENGTH_MAX) }].slice(
    -CULPRITS_MAX,
  )
}

export function withoutCulprit(
  culprits: readonly Culprit[],
  { key, at }: Pick<Culprit, 'key' | 'at'>,
): readonly Culprit[] {
  return culprits.filter((each) => each.key !== key || each.at !== at)
}

/** Returns the unexpired incidents by key. Omits those of this node (`self`), since it is still running. */
export function blamesFor(
  culprits: readonly Culprit[],
  self: string,
  now: number,
): ReadonlyMap<string, Blame> {
  const valid = culprits.filter((each) => each.node !== self && !isExpired(each, now))
  return new Map(valid.map(({ key, reason, at }) => [key, { reason, at }]))
}

/** Treats far-future times as expired too, in case the recording node's clock was ahead. */
function isExpired({ at }: Culprit, now: number): boolean {
  return Math.abs(now - at) >= EXPIRY_MS
}

function isCulprit(value: unknown): value is Culprit {
  const { key, node, reason, at } = (value ?? {}) as Partial<Culprit>
  return [key, node, reason].every((each) => typeof each === 'string') && typeof at === 'number'
}

const FORMAT = 1
const CULPRITS_MAX = 256
const REASON_LENGTH_MAX = 200
const EXPIRY_MS = 24 * 60 * 60_000
