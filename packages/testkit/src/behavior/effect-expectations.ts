import { TestKitError } from '../errors.ts'
import { indented, section } from '../expectation-text.ts'
import { differences, matches, show } from '../matching.ts'
import type { Effect, EffectOf, EffectType } from './effects.ts'

/** An expected effect: its `type`, and any fields to check. */
export type EffectPattern<M, T extends EffectType> = { readonly type: T } & Partial<EffectOf<M, T>>

/** Consumes the next effect, and throws unless it matches `expected`. */
export function expectEffect<M, T extends EffectType>(
  who: string,
  effects: Effect<M>[],
  expected: EffectPattern<M, T>,
): EffectOf<M, T> {
  const wanted = (): string => `the effect ${show(expected)}`
  const effect = effects.shift()
  if (effect === undefined) {
    throw new TestKitError(
      'EXPECTATION_FAILED',
      `${who} expected ${wanted()}, but no unchecked effect is left`,
    )
  }
  const seen = pick(effect, expected)
  if (matches(seen, expected)) return effect as EffectOf<M, T>
  const different = effect.type === expected.type ? differences(seen, expected) : []
  throw new TestKitError(
    'EXPECTATION_FAILED',
    [
      `${who} expected ${wanted()}, but got ${show(effect)}`,
      ...section('different:', different),
      ...section('effects after it:', effects.slice(0, SHOWN_MAX).map(show)),
    ].join('\n'),
  )
}

export function expectNoEffects(who: string, effects: readonly Effect<unknown>[]): void {
  if (effects.length === 0) return
  throw new TestKitError(
    'EXPECTATION_FAILED',
    [
      `${who} expected no effects, but there ${effects.length === 1 ? 'is one' : `are ${effects.length}`}:`,
      ...effects.slice(0, SHOWN_MAX).map((effect) => indented(show(effect))),
    ].join('\n'),
  )
}

/** Returns the fields of `effect` that `expected` also has. */
function pick(effect: object, expected: object): object {
  const fields = Object.keys(expected).filter((key) => key in effect)
  return Object.fromEntries(
    fields.map((key) => [key, (effect as Readonly<Record<string, unknown>>)[key]]),
  )
}

const SHOWN_MAX = 10
