/**
 * What one release declares, and how it changes the record of shapes. Pure but for the app's functions.
 *
 * A shape that has started once is not refused, so that rollbacks and old nodes start. A start only adds fields, so that
 * a canary or a failed start disarms no check. A shape takes effect when it first serves on the oldest member of its
 * roles, and only then gives up the fields that it lacks.
 */
import { type App, definitionsOf } from '../api/app.ts'
import type { Definition } from '../api/entity.ts'
import type { Renames } from '../api/renames.ts'
import { digest } from '../record/protocol.ts'
import type { Question } from './compare.ts'
import { afterEffect, afterStart, withUnknownPast } from './fields.ts'
import { type History, rowsKey, stateKey, versionsOf } from './history.ts'
import { Layout } from './layout.ts'
import { addMigratedFields } from './migrated-fields.ts'
import type { Sample } from './sample.ts'
import { dataShape, handlersShape, mirrorShape, type Shape, typesShape } from './shapes.ts'
import { tryMigrate } from './trial.ts'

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
  /** The types that may have entities, of those that `unrecordedTypes` lists. */
  readonly olderTypes?: ReadonlySet<string>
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

  unrecordedTypes(history: History): string[] {
    return [...this.definitions.keys()].filter((type) => versionsOf(history, type).length === 0)
  }

  /** Adds a start of this release to `history`. Returns what speaks against that start. */
  start(history: History, { isDev, samples, olderTypes = new Set(), elapsed }: Start): Question[] {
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
    for (const { name, version } of this.definitions.values())
      for (const key of olderTypes.has(name) ? [stateKey(name, version), rowsKey(name)] : [])
        tables.set(key, withUnknownPast(tables.get(key) ?? new Map()))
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
        tables.set(
          key,
          afterEffect(tables.get(key), fields, shape.digest, !effective.has(shape.digest)),
        )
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

function unguarded<T>(code: () => T): T {
  return code()
}

function listed({ declared, inner }: Renames): unknown {
  return [[...declared], Array.from(inner, ([name, below]) => [name, listed(below)])]
}
