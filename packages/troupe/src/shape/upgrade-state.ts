/** Turns a stored state into the one that the code declares: fills, renames and migrates it. Pure but for `migrate`. */
import { hasFields } from '../api/defaults.ts'
import type { Renames } from '../api/renames.ts'
import { TroupeError } from '../errors.ts'
import { absentFieldsOf } from '../record/absent-fields.ts'
import { refuseNewNaN } from '../record/nan.ts'
import { parentOf, STATE, stepsOf, valueAt } from '../record/paths.ts'
import type { AbsentFields } from '../record/record.ts'
import { decode, encode, STATE_BYTES_MAX } from '../values.ts'
import { type Fill, filled, isFilled } from './fill.ts'
import type { Layout } from './layout.ts'

/** A stored state, with the `version` and `absent` of its record. */
export interface StoredState {
  readonly state: unknown
  readonly version: number
  readonly absent: AbsentFields | undefined
}

/** `filled` and `lost` are empty unless `migrate` ran. */
export interface UpgradedState {
  /** The state with the code's names. It is the stored object itself if nothing differs. */
  readonly state: unknown
  readonly absent: AbsentFields | undefined
  /** Whether more than the names differs from the stored state. */
  readonly isUpgraded: boolean
  /** The top-level fields that were added to the result of `migrate`. */
  readonly filled: readonly string[]
  /** The paths of the fields that `migrate` made `undefined`, probably by reading a missing field. */
  readonly lost: readonly string[]
  /** What `migrate` has returned. */
  readonly migrated?: unknown
}

/** The stored version must not be newer than the definition's. */
export function upgradeState(layout: Layout, stored: StoredState): UpgradedState {
  const { definition } = layout
  const { defaults, renames } = definition
  const resultOf = (whole: unknown, isChanged: boolean): UpgradedState => {
    const named = renames.toCode(whole)
    const state = defaults.fill(named)
    const absent = absentFieldsOf(definition, state, stored.absent, 'unknown')
    return { state, absent, isUpgraded: isChanged || state !== named, filled: [], lost: [] }
  }
  if (stored.version === definition.version) {
    const whole = withAddedFields(stored, layout.fills)
    return resultOf(whole, whole !== stored.state)
  }
  const late = new Map<string, string | undefined>()
  const input = inputOfMigrate(layout, stored, late)
  // Look at the input before `migrate` runs, because that may change it.
  const [cleared, before] = [
    undefinedFields(definition.sample, input),
    encode(input, 'state', Infinity),
  ]
  const text = encode(migrated(layout, input, stored.version), 'migrated state', STATE_BYTES_MAX)
  refuseNewNaN('the result of migrate', text, before)
  const copy = decode(text)
  // Fill only what this state has never had. Any other field that `migrate` leaves out may be a deleted one.
  const whole = filled(renames.toStored(copy), layout.fills, (fill) =>
    fill.fill === 'Added' && !isAbsent(stored, fill) ? fill.value : late.get(fill.path),
  )
  const result = resultOf(whole, true)
  const names = hasFields(result.state) ? Object.keys(result.state) : []
  return {
    ...result,
    migrated: copy,
    filled: names.filter((name) => !Object.hasOwn(copy as object, name)),
    lost: undefinedFields(definition.sample, copy).filter((path) => !cleared.includes(path)),
  }
}

/**
 * Returns an older state as `migrate` gets it: with the fields that its version has gained, and the code's names. It also
 * gets those that the versions between have gained, because a later step may read them. `late` receives their values.
 */
export function inputOfMigrate(
  { definition, earlier }: Layout,
  stored: StoredState,
  late: Map<string, string | undefined> = new Map(),
): unknown {
  const own = earlier.find(([version]) => version === stored.version)?.[1] ?? []
  const whole = withAddedFields(stored, own)
  // An old step may go through the keys of a dictionary, so that gets no field.
  const parents = new Set(flat(own).map(({ path }) => parentOf(path)))
  let state = whole
  for (const [version, fills] of earlier) {
    if (version <= stored.version) continue
    for (const fill of flat(fills)) {
      const isNew = fill.fill === 'Added' && !fill.isRetired && !isAbsent(stored, fill)
      if (isNew && valueAt(whole, stepsOf(fill.path)) === undefined)
        late.getOrInsert(fill.path, fill.value)
    }
    state = filled(
      state,
      fills,
      ({ path }) =>
        (parents.has(parentOf(path)) || late.has(parentOf(path) as string)) && late.get(path),
    )
  }
  return definition.renames.toCode(state)
}

function flat(fills: readonly Fill[]): Fill[] {
  return fills.flatMap((fill) => [fill, ...flat(fill.inner)])
}

/** Runs `migrate`. Throws if it uses a stored name, as one does that is older than the rename: it would read nothing. */
export function migrated({ definition }: Layout, input: unknown, version: number): unknown {
  const { renames, migrate } = definition
  const passed = new Set<Renames>()
  renames.visit(input, (object, name, stored, owner) => {
    const refuse = (): never => refuseStoredName(name, stored)
    if (Object.hasOwn(object, stored)) passed.add(owner)
    else if (Object.hasOwn(object, name))
      Object.defineProperty(object, stored, { get: refuse, set: refuse, configurable: true })
  })
  const result = migrate?.(input, version)
  if (result instanceof Promise) {
    // Its rejection must not end the process.
    result.catch(() => {})
    throw new TroupeError('INVALID_DEFINITION', 'migrate returned a promise; make it synchronous')
  }
  if (result === undefined) throw new Error(`migrate returned nothing for version ${version}`)
  renames.visit(result, (object, name, stored, owner) => {
    const hasStored = Object.prototype.propertyIsEnumerable.call(object, stored)
    if (hasStored && !passed.has(owner)) refuseStoredName(name, stored)
  })
  return result
}

/** A top-level field is new unless the record lists it. For any other, only the record of shapes can tell. */
function withAddedFields(stored: StoredState, fills: readonly Fill[]): unknown {
  const isNew = (fill: Fill): boolean =>
    isFilled(fill) ||
    (stored.absent !== undefined && parentOf(fill.path) === STATE && !fill.isRetired)
  return filled(stored.state, fills, (fill) => isNew(fill) && !isAbsent(stored, fill) && fill.value)
}

function isAbsent({ absent }: StoredState, { key }: Fill): boolean {
  return absent !== undefined && Object.hasOwn(absent, key)
}

function refuseStoredName(name: string, stored: string): never {
  const message = `migrate uses ${stored}, which the code now calls ${name}. Write ${name} there too`
  throw new TroupeError('INVALID_DEFINITION', message)
}

function undefinedFields(initial: unknown, state: unknown): string[] {
  if (!hasFields(initial) || !hasFields(state)) return []
  return Object.entries(initial).flatMap(([field, first]) => {
    if (!Object.hasOwn(state, field) || first === undefined || first === null) return []
    if (state[field] === undefined) return [field]
    return undefinedFields(first, state[field]).map((path) => `${field}.${path}`)
  })
}
