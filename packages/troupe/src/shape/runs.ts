/** What runs of `migrate` show about its use of each field. Paths are lists of the code's names. */
import { hasFields } from '../api/defaults.ts'
import { pathsOf, STATE, stepsOf, valueAt } from '../record/paths.ts'
import { decode, encode } from '../values.ts'
import { attempt, madeUp, type Outcome } from './attempt.ts'
import { fits, kindOf } from './fields.ts'
import type { Layout } from './layout.ts'
import {
  inputOfMigrate,
  type StoredState,
  type UpgradedState,
  upgradeState,
} from './upgrade-state.ts'

interface Run extends UpgradedState {
  /** The state that `migrate` got. */
  readonly input: unknown
}

/** The successful runs for one earlier version. */
export class Runs {
  readonly all: Run[] = []
  readonly #layout: Layout
  readonly #from: number

  constructor(layout: Layout, from: number) {
    this.#layout = layout
    this.#from = from
  }

  add(stored: StoredState): Outcome<UpgradedState> {
    const outcome = tryUpgrade(this.#layout, stored)
    if (outcome.value !== undefined)
      this.all.push({ ...outcome.value, input: inputOfMigrate(this.#layout, stored) })
    return outcome
  }

  varies(side: 'input' | 'state', steps: readonly string[]): boolean {
    return new Set(this.all.map((run) => textOf(valueAt(run[side], steps)))).size > 1
  }

  /** Returns whether a field of the result depends on no field. The added ones are equal in all runs, so vary them too. */
  isConstant(steps: readonly string[]): boolean {
    if (this.varies('state', steps)) return false
    const { input, migrated } = this.all[0] as Run
    const probe = (): boolean => {
      const other = this.#layout.definition.migrate?.(madeUp(copyOf(input)), this.#from)
      return textOf(valueAt(other, steps)) === textOf(valueAt(migrated, steps))
    }
    return attempt(probe).value ?? true
  }

  isReturned(steps: readonly string[]): boolean {
    return this.all.some(({ migrated }) => valueAt(migrated, steps) !== undefined)
  }

  /** Returns whether `migrate` gives another result, at any place, for a state without the field. */
  isUsed(steps: readonly string[]): boolean {
    const { migrate } = this.#layout.definition
    const differs = ({ input, migrated }: Run): boolean => {
      const copy = copyOf(input)
      Reflect.deleteProperty(valueAt(copy, steps.slice(0, -1)) as object, steps.at(-1) as string)
      return textOf(migrate?.(copy, this.#from)) !== textOf(migrated)
    }
    const having = this.all.filter(({ input }) => valueAt(input, steps) !== undefined)
    return attempt(() => having.some(differs)).value ?? true
  }

  /** Returns whether `migrate` reads a field by its name. A spread skips the getter, which is not enumerable. */
  isRead(steps: readonly string[]): boolean {
    const [name, { migrate }] = [steps.at(-1) as string, this.#layout.definition]
    let isRead = false
    const reads = (run: Run): boolean => {
      const input = copyOf(run.input)
      const object = valueAt(input, steps.slice(0, -1))
      if (!hasFields(object)) return false
      const value = object[name]
      const use = (): unknown => ((isRead = true), value)
      Object.defineProperty(object, name, { get: use, set: use, enumerable: false })
      try {
        migrate?.(input, this.#from)
      } catch {
        // Without the field in a spread, a correct function may throw.
      }
      return isRead
    }
    return attempt(() => this.all.some(reads)).value ?? true
  }

  affectsResult(steps: readonly string[], kind?: string): boolean {
    return affectsResult(
      this.#layout,
      this.#from,
      this.all.map(({ input }) => input),
      steps,
      kind,
    )
  }
}

/**
 * Returns whether another value of one field changes a declared field of the result, for one of the first `inputs`. With
 * `kind`, only fields of that kind count.
 */
export function affectsResult(
  { definition: { migrate, sample } }: Layout,
  from: number,
  inputs: readonly unknown[],
  steps: readonly string[],
  kind?: string,
): boolean {
  const leaves = leavesOf(sample).filter(
    (leaf) => kind === undefined || kind === 'object' || fits(kind, kindOf(valueAt(sample, leaf))),
  )
  const resultWith = (input: unknown, value: unknown): string => {
    const copy = copyOf(input)
    Reflect.set(valueAt(copy, steps.slice(0, -1)) as object, steps.at(-1) as string, copyOf(value))
    const result = migrate?.(copy, from)
    return textOf(leaves.map((leaf) => valueAt(result, leaf)))
  }
  const having = inputs.filter((input) => valueAt(input, steps) !== undefined)
  const texts = new Set(having.map((input) => textOf(valueAt(input, steps))))
  const values = [...texts].slice(0, PROBES_MAX).map(decode)
  const differs = (input: unknown): boolean =>
    new Set([...values, madeUp(values[0])].map((value) => resultWith(input, value))).size > 1
  // A throw shows that the value matters too.
  return attempt(() => having.slice(0, PROBES_MAX).some(differs)).value ?? true
}

export function tryUpgrade(layout: Layout, stored: StoredState): Outcome<UpgradedState> {
  // Copy the state, because `migrate` may change it.
  return attempt(() => upgradeState(layout, { ...stored, state: copyOf(stored.state) }))
}

/** Lists the fields of `sample` that have none of their own. */
export function leavesOf(sample: unknown): string[][] {
  const paths = pathsOf(sample, STATE)
    .map(([path]) => path)
    .toArray()
  return paths.filter((path, i) => !paths[i + 1]?.startsWith(`${path}.`)).map(stepsOf)
}

export function textOf(value: unknown): string {
  return encode(value, 'state', Infinity)
}

function copyOf(value: unknown): unknown {
  return decode(textOf(value))
}

const PROBES_MAX = 4
