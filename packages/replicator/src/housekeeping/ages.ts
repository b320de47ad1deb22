import type { Copy } from './copy.ts'
import type { Granted } from './granters.ts'

/** What housekeeping must remember beyond the life of a process. `at` is on this node's monotonic clock. */
export type Fact = { readonly at: number } & (
  | { readonly kind: 'Running' } // The cluster has held its data without interruption since then.
  | { readonly kind: 'Used' | 'Deleted'; readonly name: string } // Of the key with this name.
  | { readonly kind: 'AllUsed' } // Any key may have been read or written.
  | { readonly kind: 'Departed'; readonly name: string } // This replica left, unless it is a member.
  | { readonly kind: 'Active' | 'Inactive' | 'Forgotten'; readonly name: string } // Of a remnant; see `Pruning`.
  | { readonly kind: 'HandedOver'; readonly name: string } // The sender has reported all its uses under these expiry settings.
  | { readonly kind: 'Retired'; readonly replica: string; readonly heir: string }
  | { readonly kind: 'Outlived'; readonly name: string } // The cluster went on without this member, so its copy is stale.
  | { readonly kind: 'OutlivedEarlierRelease' } // The same for a member that shares no ages.
  | { readonly kind: 'Expires'; readonly afterMs: Readonly<Record<string, number>> } // A member's setting.
  | { readonly kind: 'Copy'; readonly copy: Copy } // A stored copy has returned; see `History`.
  | { readonly kind: 'Grants'; readonly names: Granted } // Of the sender; never stored or passed on.
  | { readonly kind: 'Ids'; readonly name: string } // See `SpentIds`; never stored.
)

/** The order is part of the protocol. */
// prettier-ignore
export const AGE_KINDS = [
  'Running', 'Used', 'Deleted', 'Departed', 'Active', 'Inactive',
  'HandedOver', 'Retired', 'Outlived', 'Expires', 'Copy', 'Forgotten',
] as const

/** A fact as it is sent or stored. An age needs no common clock, and a delay only makes it younger, which is safe. */
export interface Age {
  readonly kind: (typeof AGE_KINDS)[number]
  readonly name: string
  readonly ageMs: number
}

export function ageOf(fact: Fact, now: number): Age {
  const ageMs = Math.max(0, Math.floor(now - fact.at))
  if (fact.kind === 'AllUsed') return { kind: 'Used', name: '', ageMs }
  if (fact.kind === 'Grants' || fact.kind === 'Ids')
    return { kind: 'Used', name: nameOf(fact), ageMs }
  if (fact.kind === 'OutlivedEarlierRelease') return { kind: 'Outlived', name: '', ageMs }
  return { kind: fact.kind, name: nameOf(fact), ageMs }
}

export function nameOf(fact: Fact): string {
  if (fact.kind === 'Retired') return JSON.stringify([fact.replica, fact.heir])
  if (fact.kind === 'Expires') return JSON.stringify(fact.afterMs)
  if (fact.kind === 'Copy') return JSON.stringify(fact.copy)
  if (fact.kind === 'Grants') return GRANTS + JSON.stringify(fact.names)
  if (fact.kind === 'Ids') return IDS + fact.name
  return 'name' in fact ? fact.name : ''
}

export function factOf({ kind, name, ageMs }: Age, now: number): Fact {
  const at = now - ageMs
  if (kind === 'Running') return { kind, at }
  if (kind === 'Used' && name === '') return { kind: 'AllUsed', at }
  if (kind === 'Used' && name.startsWith(GRANTS))
    return { kind: 'Grants', names: JSON.parse(name.slice(GRANTS.length)) as Granted, at }
  if (kind === 'Used' && name.startsWith(IDS))
    return { kind: 'Ids', name: name.slice(IDS.length), at }
  if (kind === 'Outlived' && name === '') return { kind: 'OutlivedEarlierRelease', at }
  if (kind === 'Expires') return { kind, afterMs: JSON.parse(name) as Record<string, number>, at }
  if (kind === 'Copy') return { kind, copy: JSON.parse(name) as Copy, at }
  if (kind !== 'Retired') return { kind, name, at }
  const [replica, heir] = JSON.parse(name) as [string, string]
  return { kind, replica, heir, at }
}

/** Splits `items` into lists that each fit in one message. */
export function* pagesOf<T>(items: Iterable<T>, textOf: (item: T) => string): Generator<T[], void> {
  let page: T[] = []
  let length = 0
  for (const item of items) {
    page.push(item)
    length += textOf(item).length + 8
    if (length < PAGE_LENGTH) continue
    yield page
    page = []
    length = 0
  }
  if (page.length > 0) yield page
}

/** `Grants` is sent as the use of a runtime key. Such a key never expires, so release 0.5 ignores its uses. */
const GRANTS = 'sharding||grants|'
/** The same for `Ids`, and releases up to 0.6. */
const IDS = 'sharding||ids|'
const PAGE_LENGTH = 48_000
