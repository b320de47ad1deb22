/**
 * What one release declares, and how it changes the record of shapes. Pure but for the app's functions.
 *
 * A shape that has started once is not refused, so that rollbacks and old nodes start. A start only adds fields, so that
 * a canary or a failed start disarms no check. A shape takes effect when it first serves on the oldest member of its
 * roles, and only then gives up the fields that it lacks.
 */
import { type App, definitionsOf } from '../api/app.ts'
import type { Definition } from '../api/entity.ts'
import { type AnyMirror, nameOfMirror } from '../api/mirror.ts'
import type { Renames } from '../api/renames.ts'
import { isDeclared } from '../api/stored-parts.ts'
import { STATE } from '../record/paths.ts'
import { digest } from '../record/protocol.ts'
import { decode, encode } from '../values.ts'
import { attempt, madeUp } from './attempt.ts'
import { compare, type Question, quoted } from './compare.ts'
import {
  afterEffect,
  afterStart,
  ancestorIn,
  ANY,
  declaredFields,
  type Field,
  type Fields,
  fieldsOf,
  fits,
} from './fields.ts'
import { type History, rowsKey, stateKey, versionsOf } from './history.ts'
import { Layout } from './layout.ts'
import { fieldsAfterMigrate, type Sample, tryMigrate } from './trial.ts'

/** Declarations that are compared and recorded together. */
interface Shape {
  readonly digest: string
  readonly tables: ReadonlyMap<string, Fields>
  /** Compares the shape with the recorded fields of all its tables. */
  readonly compare: (recorded: Fields) => readonly Question[]
}

interface Migration {
  readonly definition: Definition
  /** Changes with `migrate`, `version` and `storedAs`. */
  readonly digest: string
  /** Also changes with the type's fields. */
  readonly trial: string
}

export interface Start {
  /** Whether the node runs under `troupe dev`, where the latest initial values count. */
  readonly isDev: boolean
  /** The sample of each type that `typesToTry` lists. */
  readonly samples: ReadonlyMap<string, Sample>
  readonly elapsed: () => number
}

export class Release {
  readonly definitions: ReadonlyMap<string, Definition>
  readonly #shapes: Shape[] = []
  readonly #migrations: Migration[] = []

  constructor(app: App, roles: readonly string[]) {
    this.definitions = definitionsOf(app)
    for (const definition of this.definitions.values()) {
      const { name, version, migrate, renames, mirrors } = definition
      const data = dataShape(definition)
      this.#shapes.push(data, handlersShape(definition))
      this.#shapes.push(...mirrors.flatMap((mirror) => mirrorShape(definition, mirror) ?? []))
      if (version === 1) continue
      const code = digest(JSON.stringify([name, version, String(migrate), listed(renames)]))
      this.#migrations.push({ definition, digest: code, trial: digest(code + data.digest) })
    }
    this.#shapes.push(typesShape(app, roles))
  }

  /** Lists the types whose `migrate` a start has to try. */
  typesToTry(history: History): Definition[] {
    return this.#untried(history).map(({ definition }) => definition)
  }

  /** Adds a start of this release to `history`. Returns what speaks against that start. */
  start(history: History, { isDev, samples, elapsed }: Start): Question[] {
    const { tables, started } = history
    const questions: Question[] = []
    const untried = this.#untried(history).flatMap(({ definition, digest: code }) => {
      const { entities = [], guarded = unguarded, blame } = samples.get(definition.name) ?? {}
      if (blame === undefined) return { definition, code, entities, guarded }
      questions.push({
        type: definition.name,
        name: '',
        text: `in its trial, migrate ${blame}. Change that function`,
      })
      return []
    })
    for (const { definition, guarded } of untried)
      guarded(() => addMigratedFields(history, definition))
    for (const shape of this.#shapes) {
      const recorded = new Map(shape.tables.keys().flatMap((key) => tables.get(key) ?? []))
      const isRepeat = started.has(shape.digest)
      const own = isRepeat || recorded.size === 0 ? [] : shape.compare(recorded)
      questions.push(...own)
      // `troupe dev` lets a change pass while no data has the field. It must ask again once some has.
      if (!isDev || own.length === 0) started.add(shape.digest)
      for (const [key, fields] of shape.tables)
        tables.set(key, afterStart(tables.get(key), fields, { isDev, isRepeat }))
    }
    for (const { definition, code, entities, guarded } of untried) {
      const layout = new Layout(definition, history)
      const isNew = ({ type, name }: Question): boolean =>
        !questions.some(
          (each) => each.path !== undefined && each.type === type && each.name === name,
        )
      questions.push(
        ...guarded(() => tryMigrate(layout, history, code, entities, elapsed)).filter(isNew),
      )
    }
    for (const { trial } of this.#migrations) started.add(trial)
    return questions
  }

  /** Records in `history` that this release serves on the oldest member of its roles. */
  takeEffect({ tables, effective, drops }: History): void {
    for (const shape of this.#shapes) {
      for (const [key, fields] of shape.tables)
        tables.set(key, afterEffect(tables.get(key), fields, !effective.has(shape.digest)))
      effective.add(shape.digest)
    }
    for (const migration of this.#migrations) {
      effective.add(migration.digest)
      for (const [drop, by] of drops) if (by === migration.digest) drops.set(drop, true)
    }
  }

  #untried(history: History): Migration[] {
    return this.#migrations.filter(
      ({ definition: { name, version }, digest: code, trial }) =>
        !history.effective.has(code) &&
        !history.started.has(trial) &&
        versionsOf(history, name).some((each) => each < version),
    )
  }
}

/**
 * Until a version has taken effect, adds to its recorded fields those that `migrate` brings along from the versions in
 * use. The release is then compared with them like any other.
 */
function addMigratedFields(history: History, definition: Definition): void {
  const { name, version } = definition
  const table = (each: number): Fields | undefined => history.tables.get(stateKey(name, each))
  const hasTakenEffect = (each: number): boolean => table(each)?.get(STATE)?.isSettled === true
  if (hasTakenEffect(version)) return
  const earlier = versionsOf(history, name).filter((each) => each < version)
  const layout = new Layout(definition, history)
  const fields = earlier
    .slice(Math.max(0, earlier.findLastIndex(hasTakenEffect)))
    .flatMap((from) => [...fieldsAfterMigrate(layout, table(from) as Fields, from)])
  const merged = new Map([...fields, ...(table(version) ?? [])])
  // The earlier versions may have given up a field, or brought it back, since a canary of this one.
  for (const [path, { isRetired }] of fields)
    merged.set(path, { ...(merged.get(path) as Field), isRetired })
  history.tables.set(stateKey(name, version), merged)
}

function dataShape(definition: Definition): Shape {
  const [state, ...rows] = definition.parts.map((part) => [...declaredFields(part)])
  const tables = new Map([
    [stateKey(definition.name, definition.version), new Map(state)],
    [rowsKey(definition.name), new Map(rows.flat())],
  ])
  const declared = new Map([state ?? [], ...rows].flat())
  return shapeOf(tables, (recorded) => compare(recorded, declared, definition))
}

function handlersShape({
  name: type,
  methods,
  reminders,
  tasks,
  retired,
  parts,
}: Definition): Shape {
  const handlers = Object.entries({ send: methods, reminder: reminders, task: tasks }).flatMap(
    ([kind, table]) => Array.from(table.keys(), (name) => `${kind} ${name}`),
  )
  return namesShape(`${type}/handlers`, handlers, (work) => {
    const name = work.slice(work.indexOf(' ') + 1)
    const text = `the ${work} is pending, and its handler is gone. Keep ${name} until that work has run. To let it fail until you drop it, add retired: [${quoted(isDeclared(parts, name) ? work : name)}]`
    return retired.includes(name) || retired.includes(work)
      ? []
      : [{ type, name, text, needs: { work } }]
  })
}

/** Nodes with other roles may declare other types. */
function typesShape(app: App, roles: readonly string[]): Shape {
  return namesShape(`roles:${roles.toSorted().join()}`, [...definitionsOf(app).keys()], (type) => {
    const text = `the app lacks this type, and the store has entities of it. To rename it, keep entity('${type}', …) and change its key in entities. To give the entities up, add retired: ['${type}'] to defineApp`
    return app.retired?.includes(type) ? [] : [{ type, name: '', text, needs: 'Entities' }]
  })
}

/** Returns undefined if the mirror has no entry for the initial state, and none for a made-up one. */
function mirrorShape(
  { name: type, initialState }: Definition,
  mirror: AnyMirror,
): Shape | undefined {
  const entryOf = (state: unknown): Fields | undefined =>
    attempt(() => {
      const entry = mirror.entryOf(state, 'sample')
      return entry === undefined ? undefined : fieldsOf(decode(encode(entry, 'entry')), STATE)
    }).value
  const entry = entryOf(decode(initialState)) ?? entryOf(madeUp(decode(initialState)))
  if (entry === undefined) return undefined
  const name = nameOfMirror(mirror)
  const fields = new Map(Array.from(entry, ([path, { kind }]) => [path, { kind }]))
  const text = `the entries of mirror ${name} have other fields than before, and each release would read those of the other. Give it a new name: mirror(${quoted(`${name}-2`)}, …)`
  return shapeOf(new Map([[`mirror:${name}`, fields]]), (recorded) => {
    const open = new Map([...recorded].filter(([, { isRetired }]) => !isRetired))
    return isCovered(open, fields) && isCovered(fields, open)
      ? []
      : [{ type, name, text, needs: 'Nodes' }]
  })
}

/** Returns whether `others` has each of `fields`, or a `null` in the place of its object. */
function isCovered(fields: Fields, others: Fields): boolean {
  return fields.entries().every(([path, { kind }]) => {
    const other = others.get(path)
    return other
      ? fits(kind, other.kind)
      : others.get(ancestorIn(others, path) ?? path)?.kind === ANY
  })
}

function namesShape(
  key: string,
  names: readonly string[],
  askAbout: (gone: string) => Question[],
): Shape {
  const fields = new Map(names.map((name) => [name, { kind: '' }]))
  return shapeOf(new Map([[key, fields]]), (recorded) =>
    [...recorded].flatMap(([name, { isRetired }]) =>
      isRetired || fields.has(name) ? [] : askAbout(name),
    ),
  )
}

/** The digest leaves out the order of the fields, and their initial values. */
function shapeOf(tables: Shape['tables'], compareWith: Shape['compare']): Shape {
  const lines = Array.from(tables, ([key, fields]) => [
    key,
    Array.from(fields, ([path, { kind }]) => `${path} ${kind}`).sort(),
  ])
  return { digest: digest(JSON.stringify(lines)), tables, compare: compareWith }
}

function unguarded<T>(code: () => T): T {
  return code()
}

function listed({ declared, inner }: Renames): unknown {
  return [[...declared], Array.from(inner, ([name, below]) => [name, listed(below)])]
}
