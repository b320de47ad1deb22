/** Finds what differs between the old and the new type of one root, without judging it. Pure. */
import { hasFields } from '../../api/defaults.ts'
import { EACH, NO_RENAMES, type Renames } from '../../api/renames.ts'
import type { StoredPart } from '../../api/stored-parts.ts'
import {
  EXCHANGED,
  fieldPath,
  fieldsOf,
  KEYS,
  type Member,
  membersAt,
  REMOVED,
  SAMPLED,
  type Table,
} from './table.ts'

interface Located {
  /** The steps below the root, with the code's names. */
  readonly steps: readonly string[]
  /** The kinds that are lost, or those of the field that is gone or new. */
  readonly kinds: readonly string[]
}

/** Old values of these kinds no longer fit. */
export interface Narrowed extends Located {
  readonly type: 'Narrowed'
  readonly now: readonly string[]
  /** Whether the new type also has a kind that the old one lacked. */
  readonly hasGained: boolean
}

export interface Gone extends Located {
  readonly type: 'Gone'
  /** The path that the field would have in the new table. */
  readonly path: string
  /** Whether an earlier run has already found it gone. */
  readonly isOld: boolean
  readonly isRecursive: boolean
  /** Whether another member of a union still has the field. */
  readonly isElsewhere?: boolean
}

export interface Added extends Located {
  readonly type: 'Added'
  readonly path: string
  /** Whether the runtime adds the field to old values. */
  readonly isFilled: boolean
  /** Whether another member of a union already had the field. */
  readonly isElsewhere?: boolean
}

/** A number now means another member of its enum. `kinds` describes each such change. */
export interface Renumbered extends Located {
  readonly type: 'Renumbered'
}

/** A line of `storedAs` for one member of a union changes the stored name of this field of another. */
export interface Diverted extends Located {
  readonly type: 'Diverted'
}

export type Difference = Narrowed | Gone | Added | Renumbered | Diverted

interface Place {
  readonly before: string
  readonly after: string
  readonly steps: readonly string[]
  /** The root, and the steps below it with the stored names. */
  readonly route: readonly string[]
  readonly renames: Renames
  readonly sample: unknown
  /** The pairs of containers that are being compared further up. */
  readonly outer: ReadonlySet<string>
  readonly part: StoredPart | undefined
}

export class Differences {
  readonly #before: Table
  readonly #after: Table
  readonly #fieldsBefore: ReadonlyMap<string, readonly string[]>
  readonly #fieldsAfter: ReadonlyMap<string, readonly string[]>
  readonly #visits = new Map<string, number>()

  constructor(before: Table, after: Table) {
    this.#before = before
    this.#after = after
    this.#fieldsBefore = fieldsOf(before)
    this.#fieldsAfter = fieldsOf(after)
  }

  /** Compares a root that both tables have. `part` is given if the root is stored. */
  of(root: string, part?: StoredPart): Difference[] {
    const { renames = NO_RENAMES, sample } = part ?? {}
    return this.#values({
      before: root,
      after: root,
      steps: [],
      route: [root],
      renames,
      sample,
      outer: new Set(),
      part,
    })
  }

  #values(place: Place, isFilled = false): Difference[] {
    const old = membersAt(this.#before, place.before)
    const now = membersAt(this.#after, place.after)
    if ([...old, ...now].some(({ kind }) => kind === 'unknown')) return []
    const pairs = old.flatMap((a) => now.flatMap((b) => (a.home && b.home ? pairOf(a, b) : [])))
    const outer = new Set([...place.outer, ...pairs])
    const lost: string[] = []
    const matched = new Set<Member>()
    const inner = old.flatMap((member) => {
      const alike = now.filter(({ kind }) => kind === member.kind || kind === baseOf(member.kind))
      const isUnion = alike.length > 1 || old.filter(({ kind }) => kind === member.kind).length > 1
      const fitting = alike.filter((each) => !isUnion || this.#tagsAgree(member, each))
      for (const each of fitting) matched.add(each)
      if (fitting.length === 0 && !(isFilled && member.kind === 'undefined'))
        lost.push(member.kind + (/#[^.]*$/.exec(member.home ?? '')?.[0] ?? ''))
      // An old value needs to fit only one member of a union.
      const results = fitting.map((each) => this.#containers(member, each, place, outer))
      return results.sort((a, b) => weightOf(a) - weightOf(b))[0] ?? []
    })
    const moved = renumbered(old, now)
    if (moved.length > 0) inner.push({ type: 'Renumbered', steps: place.steps, kinds: moved })
    if (lost.length === 0) return inner
    const hasGained = now.some(
      (each) =>
        !matched.has(each) && !old.some(({ kind }) => !each.home && kind === baseOf(each.kind)),
    )
    const kinds = now.map(({ kind }) => kind)
    return [{ type: 'Narrowed', steps: place.steps, kinds: lost, now: kinds, hasGained }, ...inner]
  }

  #containers(old: Member, now: Member, place: Place, outer: ReadonlySet<string>): Difference[] {
    const [from, to, pair] = [old.home, now.home, pairOf(old, now)]
    if (from === undefined || to === undefined || place.outer.has(pair)) return []
    // Types that all refer to each other have too many paths to visit.
    const visits = this.#visits.get(pair) ?? 0
    if (visits > 50) return []
    this.#visits.set(pair, visits + 1)
    const { renames, sample, part } = place
    const [olds, news] = [this.#fieldsBefore.get(from) ?? [], this.#fieldsAfter.get(to) ?? []]
    const had = (name: string, mark: string): boolean =>
      this.#before.get(fieldPath(from, name))?.includes(mark) === true
    const anyHad = (name: string): boolean => hasField(this.#before, [...place.route, name])
    const anyHas = (name: string): boolean => hasField(this.#after, [...place.route, name])
    const isTop = place.steps.length === 0
    const wasBlank = !(isTop && part?.kind === 'state') && !olds.some((name) => had(name, SAMPLED))
    return [...new Set([...olds, ...news])].flatMap((stored): Difference[] => {
      const name = renames.codeName(stored)
      const [before, path] = [fieldPath(from, stored), fieldPath(to, stored)]
      const [wasNamed, isNamed] = [olds.includes(stored), news.includes(stored)]
      if (stored === KEYS && wasNamed !== isNamed) return []
      // A field may become an entry of a dictionary, and a tuple an array.
      const after = isNamed ? path : fieldPath(to, EACH)
      const steps = [...place.steps, part && now.kind === 'Array' ? EACH : name]
      const isOld = had(stored, REMOVED)
      if (!this.#after.has(after)) {
        const kinds = membersAt(this.#before, before).map((each) =>
          each.name ? `${each.kind}=${each.name}` : each.kind,
        )
        const isRecursive = this.#isRecursive(from)
        const gone = { kinds, path, isOld, isRecursive, isElsewhere: anyHas(stored) }
        return [{ type: 'Gone', steps: [...place.steps, stored], ...gone }]
      }
      // A member that has both names keeps its paths under such a line, so only the mark shows the change.
      const isDiverted =
        name !== stored &&
        olds.includes(name) &&
        (wasNamed
          ? this.#after.get(path)?.includes(EXCHANGED) && !had(stored, EXCHANGED)
          : !news.includes(name) && (anyHas(name) || anyHad(stored)))
      if (isDiverted && !had(name, REMOVED)) return [{ type: 'Diverted', steps, kinds: [] }]
      const value = hasFields(sample) && Object.hasOwn(sample, name) ? sample[name] : undefined
      const hasDefault = isTop && part?.defaults.fields.some(([field]) => field === name) === true
      // A field that the sample already had stays deleted.
      const isFilled = hasDefault || (value !== undefined && !wasBlank && !had(stored, SAMPLED))
      const kinds = membersAt(this.#after, after).map(({ kind }) => kind)
      const isAdded = isNamed && stored !== EACH && (!wasNamed || isOld)
      const added: Added[] = isAdded
        ? [{ type: 'Added', steps, kinds, path, isFilled, isElsewhere: anyHad(stored) }]
        : []
      const source = wasNamed ? before : fieldPath(from, EACH)
      const below = {
        before: source,
        after,
        steps,
        route: [...place.route, stored],
        renames: renames.at(name),
        sample: value,
        outer,
        part,
      }
      // The table has only the kinds of a removed field, and not its own fields.
      const inner = this.#values(below, isFilled)
      return [...added, ...inner.filter((each) => !isOld || each.steps.length === steps.length)]
    })
  }

  /** Returns false if a field has only literals in both objects, and none in common. */
  #tagsAgree({ home: from }: Member, { home: to }: Member): boolean {
    if (from === undefined || to === undefined) return true
    return (this.#fieldsBefore.get(from) ?? []).every((name) => {
      const old = membersAt(this.#before, fieldPath(from, name)).map(({ kind }) => kind)
      const now = membersAt(this.#after, fieldPath(to, name)).map(({ kind }) => kind)
      const isTag = now.length > 0 && [...old, ...now].every((kind) => kind !== baseOf(kind))
      return !isTag || old.some((kind) => now.includes(kind))
    })
  }

  #isRecursive(home: string): boolean {
    const reached = new Set([home])
    for (const each of reached)
      for (const name of this.#fieldsBefore.get(each) ?? [])
        for (const member of membersAt(this.#before, fieldPath(each, name))) {
          if (member.home === home) return true
          if (member.home !== undefined) reached.add(member.home)
        }
    return false
  }
}

/** Returns the primitive of a literal, `object` for `object#card`, and any other kind as it is. */
export function baseOf(kind: string): string {
  if (kind.startsWith("'")) return 'string'
  if (kind === 'true' || kind === 'false') return 'boolean'
  return /^-?\d/.test(kind) ? 'number' : kind.replace(/#.*/s, '')
}

/** Returns whether old values lack a field that the type requires. */
export function isMissing({ kinds, isFilled }: Added): boolean {
  return !isFilled && !kinds.includes('undefined') && !kinds.includes('unknown')
}

/** Returns whether the steps lead from the root to a field, through any member of each union on the way. */
function hasField(table: Table, [root = '', ...steps]: readonly string[]): boolean {
  let paths = [root]
  for (const step of steps) {
    const homes = new Set(
      paths.flatMap((path) => membersAt(table, path).flatMap(({ home }) => home ?? [])),
    )
    paths = Array.from(homes, (home) => fieldPath(home, step))
  }
  return paths.some((path) => table.get(path)?.includes(REMOVED) === false)
}

/** Describes each number that gets the name of another member. A member may be renamed in place. */
function renumbered(old: readonly Member[], now: readonly Member[]): string[] {
  const has = (members: readonly Member[], name?: string): boolean =>
    name !== undefined && members.some((each) => each.name === name)
  // The tag of a union shows only a part of its enum, so a rename needs a member that stays.
  const isSameEnum = old.some(({ name }) => has(now, name))
  return old.flatMap(({ kind, name }) => {
    const heirs = now.filter((each) => each.kind === kind && each.name)
    const heir = heirs[0]?.name
    if (name === undefined || heir === undefined || has(heirs, name)) return []
    const isRenamed = isSameEnum && !has(now, name) && !has(old, heir)
    return isRenamed ? [] : `${kind} was ${name} and is now ${heir}`
  })
}

/** Ranks the members of a union. One that takes an old value whole weighs nothing. */
function weightOf(differences: readonly Difference[]): number {
  return differences.filter((each) => each.type !== 'Added' || isMissing(each)).length
}

function pairOf(old: Member, now: Member): string {
  return `${old.home}\n${now.home}`
}
