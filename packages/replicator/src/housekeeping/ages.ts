/** The order is part of the protocol. */
export const AGE_KINDS = [
  /** The cluster has held its data without interruption since then. */
  'Running',
  /** The named key was read or written. Without a name: any key may have been. */
  'Used',
  /** The named key was deleted. */
  'Deleted',
  /** The named replica left, unless the receiver sees it as a member. */
  'Departed',
  /** Values of one type still depend on a departed replica; see `Pruning`. */
  'Active',
  /** They have not depended on it since then. */
  'Inactive',
  /** The sender is leaving, and has reported all its uses. The name identifies its expiry settings. */
  'HandedOver',
  /** A member has retired a replica, and gets its rights. The name is JSON: the replica and the member. */
  'Retired',
  /** The cluster went on without the named member, so its stored copy is stale. Without a name: one of an earlier release. */
  'Outlived',
  /** A member had this `expireAfterMs`, as JSON. */
  'Expires',
  /** A stored copy has returned and is not confirmed yet. The name is a `Copy` as JSON; see `History`. */
  'Copy',
  /** The named remnant was dropped from the values, but stored copies may still have it. */
  'Forgotten',
] as const

/** What housekeeping must remember beyond the life of a process. `at` is on this node's monotonic clock. */
export interface Fact {
  readonly kind: (typeof AGE_KINDS)[number]
  readonly name: string
  readonly at: number
}

/** A fact as it is sent or stored. An age needs no common clock, and a delay only makes it younger, which is safe. */
export interface Age extends Omit<Fact, 'at'> {
  readonly ageMs: number
}

export function ageOf({ kind, name, at }: Fact, now: number): Age {
  return { kind, name, ageMs: Math.max(0, Math.floor(now - at)) }
}

/** Splits `items` into lists that each fit in one message. */
export function* pagesOf<T>(items: Iterable<T>, nameOf: (item: T) => string): Generator<T[], void> {
  let page: T[] = []
  let length = 0
  for (const item of items) {
    page.push(item)
    length += nameOf(item).length + 8
    if (length < PAGE_LENGTH) continue
    yield page
    page = []
    length = 0
  }
  if (page.length > 0) yield page
}

const PAGE_LENGTH = 48_000
