/** The shapes of a release: the declarations that are compared and recorded together. */
import { type App, definitionsOf } from '../api/app.ts'
import type { Definition } from '../api/entity.ts'
import { type AnyMirror, nameOfMirror } from '../api/mirror.ts'
import { isDeclared } from '../api/stored-parts.ts'
import { STATE } from '../record/paths.ts'
import { digest } from '../record/protocol.ts'
import { decode, encode } from '../values.ts'
import { attempt, madeUp } from './attempt.ts'
import { compare, type Question, quoted } from './compare.ts'
import { ancestorIn, ANY, declaredFields, type Fields, fieldsOf, fits } from './fields.ts'
import { rowsKey, stateKey } from './history.ts'

export interface Shape {
  readonly digest: string
  readonly tables: ReadonlyMap<string, Fields>
  /** Compares the shape with the recorded fields of all its tables. */
  readonly compare: (recorded: Fields) => readonly Question[]
}

export function dataShape(definition: Definition): Shape {
  const [state, ...rows] = definition.parts.map((part) => [...declaredFields(part)])
  const tables = new Map([
    [stateKey(definition.name, definition.version), new Map(state)],
    [rowsKey(definition.name), new Map(rows.flat())],
  ])
  const declared = new Map([state ?? [], ...rows].flat())
  return shapeOf(tables, (recorded) => compare(recorded, declared, definition))
}

export function handlersShape({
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
export function typesShape(app: App, roles: readonly string[]): Shape {
  return namesShape(`roles:${roles.toSorted().join()}`, [...definitionsOf(app).keys()], (type) => {
    const text = `the app lacks this type, and the store has entities of it. To rename it, keep entity('${type}', …) and change its key in entities. To give the entities up, add retired: ['${type}'] to defineApp. If this is another program on the same store, give its nodes a role of their own`
    return app.retired?.includes(type) ? [] : [{ type, name: '', text, needs: 'Entities' }]
  })
}

/** Returns undefined if the mirror has no entry for the initial state, and none for a made-up one. */
export function mirrorShape(
  { name: type, initialState }: Definition,
  mirror: AnyMirror,
): Shape | undefined {
  const entryOf = (state: unknown): Fields | undefined =>
    attempt(() => {
      const entry = mirror.entryOf(state, 'sample')
      // An async function is invalid, but its rejection must not end the process.
      if (entry instanceof Promise) entry.catch(() => {})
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
