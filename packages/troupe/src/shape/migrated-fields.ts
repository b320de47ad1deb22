/** Finds the fields that `migrate` brings along from earlier versions, as far as two made-up states show. */
import type { Definition } from '../api/entity.ts'
import type { StoredPart } from '../api/stored-parts.ts'
import { STATE, stepsOf, valueAt } from '../record/paths.ts'
import { decode } from '../values.ts'
import { attempt, madeUp } from './attempt.ts'
import { codeSteps } from './compare.ts'
import { declaredFields, type Field, type Fields, fieldsOf } from './fields.ts'
import { filled, fillsOf } from './fill.ts'
import { type History, stateKey, versionsOf } from './history.ts'
import { Layout } from './layout.ts'
import { affectsResult, textOf } from './runs.ts'
import { migrated } from './upgrade-state.ts'

/**
 * Until a version has taken effect, adds to its recorded fields those that come from the versions in use. The release is
 * then compared with them like any other.
 */
export function addMigratedFields(history: History, definition: Definition): void {
  const { name, version } = definition
  const table = (each: number): Fields | undefined => history.tables.get(stateKey(name, each))
  if (hasTakenEffect(table(version))) return
  const earlier = versionsOf(history, name).filter((each) => each < version)
  const layout = new Layout(definition, history)
  const recorded = table(version)
  const fields = new Map(recorded)
  const first = Math.max(
    0,
    earlier.findLastIndex((each) => hasTakenEffect(table(each))),
  )
  for (const from of earlier.slice(first))
    for (const [path, field] of fieldsAfterMigrate(layout, table(from) as Fields, from)) {
      // What a canary of this version has stored lacks a field that the canary did not have, as after its removal.
      const fill = field.fill ?? (recorded && 'Removed')
      fields.set(path, {
        ...(recorded?.get(path) ?? { ...field, fill }),
        isRetired: field.isRetired,
      })
    }
  history.tables.set(stateKey(name, version), fields)
}

export function hasTakenEffect(state: Fields | undefined): boolean {
  return state?.get(STATE)?.isSettled === true
}

/** Rebuilds the initial state of a recorded version, with its stored names. */
export function initialOf(fields: Fields, withRetired: boolean): unknown {
  const root = fields.get(STATE)?.value
  return filled(root && decode(root), fillsOf(fields, STATE), (fill) => {
    if (fill.isRetired && !withRetired) return false
    // An object's recorded value may hold fields that were given up since.
    const isObject = fill.value?.startsWith('{"') && fill.inner.length > 0
    return isObject ? '{}' : (fill.value ?? textOf(undefined))
  })
}

function fieldsAfterMigrate(layout: Layout, old: Fields, version: number): Fields {
  const { renames, parts } = layout.definition
  const declared = declaredFields(parts[0] as StoredPart)
  const initial = initialOf(old, true)
  const runs = [initial, madeUp(initial)].flatMap((input) => {
    const run = (): unknown => {
      const result = migrated(layout, renames.toCode(decode(textOf(input))), version)
      return renames.toStored(decode(textOf(result)))
    }
    const { value: output } = attempt(run)
    return output === undefined ? [] : { input, output }
  })
  const isConverted = (path: string): boolean =>
    affectsResult(
      layout,
      version,
      runs.map(({ input }) => renames.toCode(input)),
      codeSteps(renames, path),
    )
  // A declared field that the old version had is not new, even if `migrate` drops it from these states.
  const known = declared.entries().filter(([path]) => old.has(path) || runs.length === 0)
  const fields = new Map<string, Field>(known.map(([path, { kind }]) => [path, { kind }]))
  const oldNames = new Set(old.keys().map((path) => stepsOf(path).at(-1)))
  const produced = new Map(runs.toReversed().flatMap(({ output }) => [...fieldsOf(output, STATE)]))
  for (const [path, { kind }] of produced) {
    const [steps, was] = [stepsOf(path), old.get(path)]
    const isSame = ({ input, output }: (typeof runs)[number]): boolean =>
      textOf(valueAt(input, steps)) === textOf(valueAt(output, steps))
    const passed = runs.every(isSame) ? was : undefined
    // A field that is neither declared, nor has an old one's name, is an optional one.
    if (!declared.has(path) && !oldNames.has(steps.at(-1))) continue
    // A spread leaves a field behind that `migrate` has converted to another.
    const isRetired = passed?.isRetired ?? (!declared.has(path) && isConverted(path))
    const fill = was?.fill === 'Never' ? 'Never' : undefined
    fields.set(path, { kind: passed?.kind ?? kind, fill, isRetired: isRetired || undefined })
  }
  // Each object must come before its fields.
  return new Map([...fields].sort(([a], [b]) => stepsOf(a).length - stepsOf(b).length))
}
