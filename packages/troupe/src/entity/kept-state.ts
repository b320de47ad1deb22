/**
 * Under `strict: 'warnings'`, detects mutations of an entity's state after a method has ended. It watches neither large
 * states nor objects that the method added.
 */
import { mistakeLog } from '@troupe/actor/spi'
import type { StoredEntity } from './stored-entity.ts'

/**
 * Returns a function that snapshots `state` on commit, or undefined if the state is not watched. `state` must be
 * freshly decoded from `text`.
 */
export function watchKeptState(
  entity: StoredEntity,
  state: unknown,
  text: string,
): (() => void) | undefined {
  if (!entity.owner.environment.tracer?.listener.isStrict || text.length > LENGTH_MAX)
    return undefined
  checkKeptState(entity)
  const objects = objectsIn(state)
  return () => {
    const committed = objects.map((object) => ({ object, content: contentOf(object) }))
    watched.set(entity, [committed, ...(watched.get(entity) ?? [])].slice(0, STATES_MAX))
  }
}

export function checkKeptState(entity: StoredEntity): void {
  const { environment, definition, id } = entity.owner
  if (environment.tracer === undefined || !watched.get(entity)?.flat().some(hasChanged)) return
  watched.delete(entity)
  mistakeLog(environment.system, { log: null, subject: definition.name }).warn(
    { entity: definition.name, id },
    'state was changed after its method had ended, so the change is lost. Await the work in the method, or use a reminder or task',
  )
}

interface Committed {
  readonly object: object
  readonly content: readonly unknown[]
}

function objectsIn(value: unknown): object[] {
  return typeof value === 'object' && value !== null
    ? [value, ...contentOf(value).flatMap(objectsIn)]
    : []
}

function contentOf(object: object): unknown[] {
  return (
    object instanceof Map || object instanceof Set ? [...object.entries()] : Object.entries(object)
  ).flat()
}

function hasChanged({ object, content }: Committed): boolean {
  const now = contentOf(object)
  return now.length !== content.length || now.some((each, i) => !Object.is(each, content[i]))
}

/** Snapshots of the last few states that each loaded entity committed, to detect later mutations. */
const watched = new WeakMap<StoredEntity, readonly (readonly Committed[])[]>()
const STATES_MAX = 3
const LENGTH_MAX = 16_384
