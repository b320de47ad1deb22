/** Describes a release by its logical fields, and builds the app that a developer would write for it. */
import { type App, defineApp, entity } from 'troupe'

export type Kind = 'number' | 'string' | 'items' | 'object' | 'collection' | 'stream'

export interface Field {
  /** The field's identity, which survives renames and moves. The product never sees it. */
  readonly id: number
  /** The id of the object, collection or stream around the field, or `STATE` or `PARTS`. */
  parent: number
  name: string
  kind: Kind
  /** The number that the initial value shows. Each has its own, so that a wrong value tells its source. */
  initial: number
  /** What the developer has declared. */
  storedAs?: string | undefined
  /** The stored name in the previous release. Undefined if the field is new. */
  home?: string | undefined
  /** The name of the only field of an array's items. It is stored as `ITEM`. */
  item?: string
}

/** One statement of `migrate`, for states below `version`. With `from`, it moves or drops that top-level field. */
export interface Step {
  readonly version: number
  readonly id: number
  readonly from?: string
  readonly kind?: Kind
}

/** A mistake in `migrate`, which concerns the field `id`. */
export interface Flaw {
  readonly type: 'resets a field' | 'leaves a field undefined' | 'throws'
  readonly id: number
}

export interface Release {
  readonly number: number
  version: number
  fields: Field[]
  steps: Step[]
  retired: string[]
  accepts: string[]
  flaw?: Flaw | undefined
}

/** A change of one entity. A release applies it to those of the fields that it declares. */
export interface Operation {
  readonly number: number
  readonly sets: readonly number[]
  readonly deletes: readonly number[]
  /** The collections that get a row under `key`, and the streams that get an entry. */
  readonly parts: readonly number[]
  readonly key: string
  /** Whether the row is built from the sample, and not from the stored row. */
  readonly replacesRow: boolean
}

export type Values = Record<string, unknown>

/** All that one release has read of an entity. `parts` has the rows and entries by the part's id, then by key. */
export interface Snapshot {
  readonly release: number
  readonly state: Values
  readonly parts: Record<number, Record<string, Values>>
}

export const STATE = 0
export const PARTS = -1
/** The id of the indexed field, which is only ever renamed. */
export const INDEXED = 1
export const STREAM = 'log'
export const SETUP_FAILURE = 'a variable is missing'
const ITEM = 'count'

export const storedName = ({ storedAs, name }: Field) => storedAs ?? name
export const isLeaf = ({ kind }: Field) => ['number', 'string', 'items'].includes(kind)
export const fieldOf = ({ fields }: Release, id: number) => fields.find((each) => each.id === id)
export const fieldsIn = ({ fields }: Release, id: number) =>
  fields.filter(({ parent }) => parent === id)
export const writtenBy = ({ number }: Operation, { id }: Field) => 1_000 * number + id

/** Lists the fields from the top down to the field `id`. */
export function chainOf(release: Release, id: number): Field[] {
  const field = fieldOf(release, id)
  return field ? [...chainOf(release, field.parent), field] : []
}

export const pathOf = (release: Release, id: number) => chainOf(release, id).map(({ name }) => name)
export const isInState = (release: Release, id: number) => chainOf(release, id)[0]?.parent === STATE

/** Returns the value that shows `number`. An array starts empty. */
export function valueOf({ item = ITEM }: Field, kind: Kind, number: number): unknown {
  if (kind === 'items') return number < 0 ? [] : [{ [item]: number }, { [item]: -number }]
  return kind === 'string' ? `#${number}` : number
}

function sampleOf(release: Release, id: number): Values {
  return Object.fromEntries(
    fieldsIn(release, id).map((field) => [
      field.name,
      isLeaf(field) ? valueOf(field, field.kind, field.initial) : sampleOf(release, field.id),
    ]),
  )
}

/** Returns the options of the entity type that concern stored data, with the statements of `migrate` as data. */
export function declarationsOf(release: Release) {
  const { version, fields, steps, retired, accepts, flaw } = release
  const samples = (kind: Kind) =>
    Object.fromEntries(
      fields.flatMap((each) =>
        each.kind === kind ? [[each.name, sampleOf(release, each.id)]] : [],
      ),
    )
  const storedAs = fields.flatMap(({ id, name, storedAs: stored = name, item = ITEM }) => {
    const path = pathOf(release, id).join('.')
    return [
      ...(stored === name ? [] : [[path, stored] as const]),
      ...(item === ITEM ? [] : [[`${path}.*.${item}`, ITEM] as const]),
    ]
  })
  return {
    version,
    state: sampleOf(release, STATE),
    collections: samples('collection'),
    streams: samples('stream'),
    storedAs: Object.fromEntries(storedAs),
    retired,
    accepts,
    plan: {
      steps: steps.map(({ id, ...step }) => ({ ...step, path: pathOf(release, id) })),
      flaw: flaw && { type: flaw.type, path: pathOf(release, flaw.id) },
    },
  }
}

function migrateOf(plan: ReturnType<typeof declarationsOf>['plan']) {
  const migrate = (state: Values, stored: number): Values => {
    const placeOf = (path: string[]) => {
      const object = path.slice(0, -1).reduce((each, name) => each?.[name] as Values, state)
      return [(path.length > 0 && object) || {}, path.at(-1) ?? ''] as const
    }
    for (const { version, from, kind, path } of plan.steps) {
      if (stored >= version) continue
      const [object, name] = placeOf(path)
      if (from !== undefined) {
        if (path.length > 0 && from in state) object[name] = state[from]
        delete state[from]
      } else if (name in object) {
        const digits = String(object[name]).replace('#', '')
        object[name] = kind === 'string' ? `#${digits}` : Number.parseInt(digits)
      }
    }
    if (plan.flaw?.type === 'throws') throw new TypeError('a mistake')
    if (plan.flaw === undefined) return state
    const value = plan.flaw.type === 'resets a field' ? 0 : undefined
    return withValue(state, plan.flaw.path, value)
  }
  // Troupe tells two functions apart by their text, which is the same for all of these closures.
  return Object.assign(migrate, { toString: () => JSON.stringify(plan) })
}

function withValue(object: Values, [name, ...rest]: string[], value: unknown): Values {
  const item = rest.length > 0 ? withValue((object[name!] ?? {}) as Values, rest, value) : value
  return { ...object, [name!]: item }
}

/** The release of each node that has passed its setup, by the node's actor system. */
export const releaseOn = new WeakMap<object, Release>()

/** Throws if the declarations are invalid. */
export function appOf(release: Release, failsInSetup = false): App {
  const { plan, ...declarations } = declarationsOf(release)
  const parts = fieldsIn(release, PARTS)
  const change = (object: Values, id: number, operation: Operation): Values => {
    for (const field of fieldsIn(release, id)) {
      const { name } = field
      if (operation.deletes.includes(field.id)) delete object[name]
      else if (!isLeaf(field)) change((object[name] ?? {}) as Values, field.id, operation)
      else if (operation.sets.includes(field.id))
        object[name] = valueOf(field, field.kind, writtenBy(operation, field))
    }
    return object
  }
  const look = async (self: Reader): Promise<Snapshot> => {
    const read = async ({ name, kind }: Field) =>
      kind === 'collection'
        ? await Array.fromAsync(self.collection(name).entries())
        : await Array.fromAsync(self.stream(name), ({ entry }, i) => [i, entry] as const)
    const snapshot: Snapshot = { release: release.number, state: self.state, parts: {} }
    for (const part of parts) snapshot.parts[part.id] = Object.fromEntries(await read(part))
    return structuredClone(snapshot)
  }
  const thing = entity('thing', {
    ...declarations,
    ...(release.version > 1 && { migrate: migrateOf(plan), indexVersion: 1 }),
    indexes: { byValue: (state: Values) => [state[fieldOf(release, INDEXED)!.name] as number] },
    methods: {
      /** Returns what the entity held before. */
      async apply(self: Writer, operation: Operation) {
        const before = await look(self)
        change(self.state, STATE, operation)
        for (const { id, name, kind } of parts) {
          if (!operation.parts.includes(id)) continue
          const stored = operation.replacesRow ? undefined : before.parts[id]![operation.key]
          const row = change(structuredClone(stored) ?? sampleOf(release, id), id, operation)
          // A row that replaces one which the method has read would keep the list of its deleted fields.
          if (kind !== 'stream' && operation.replacesRow)
            self.collection(name).delete(operation.key)
          if (kind === 'stream') self.append(name, row)
          else self.collection(name).set(operation.key, row)
        }
        return before
      },
      read: look,
    },
    queries: { query: ({ state }: Reader) => ({ release: release.number, state, parts: {} }) },
  } as never)
  return defineApp({
    name: 'things',
    entities: { thing },
    setup({ system }) {
      if (failsInSetup) throw new Error(SETUP_FAILURE)
      releaseOn.set(system, release)
    },
  })
}

interface Reader {
  readonly state: Values
  collection(name: string): {
    entries(): AsyncIterable<readonly [string, Values]>
    set(key: string, row: Values): void
    delete(key: string): void
  }
  stream(name: string): AsyncIterable<{ entry: Values }>
}

interface Writer extends Reader {
  append(name: string, entry: Values): void
}

export interface Things {
  (
    id: string,
    options: object,
  ): Record<'read' | 'query', () => Promise<Snapshot>> & {
    apply(operation: Operation): Promise<Snapshot>
  }
  find(index: 'byValue'): AsyncIterable<{ id: string; state: Values }>
  stream(id: string, name: string): AsyncIterable<{ entry: Values }>
}

const declared: [parent: number, name: string, kind: Kind][] = [
  [STATE, 'rank', 'number'],
  [STATE, 'cents', 'number'],
  [STATE, 'owner', 'string'],
  [STATE, 'lines', 'items'],
  [STATE, 'limits', 'object'],
  [5, 'day', 'number'],
  [5, 'week', 'number'],
  [PARTS, 'holds', 'collection'],
  [8, 'amount', 'number'],
  [8, 'reason', 'string'],
  [PARTS, STREAM, 'stream'],
  [11, 'change', 'number'],
  [11, 'author', 'string'],
]

export const FIRST: Release = {
  number: 1,
  version: 1,
  fields: declared.map(([parent, name, kind], i) => ({
    id: i + 1,
    parent,
    name,
    kind,
    initial: ~i,
  })),
  steps: [],
  retired: [],
  accepts: [],
}
