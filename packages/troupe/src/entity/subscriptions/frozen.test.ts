import assert from 'node:assert/strict'
import { it } from 'vitest'
import { encode } from '../../values.ts'
import { type Dice, forSeeds } from '../../record/machines.test-support.ts'
import { Frozen } from './frozen.ts'

function valueOf(dice: Dice, depth: number): unknown {
  const part = (): unknown => valueOf(dice, depth - 1)
  const leaves = [
    () => dice.below(9),
    () => 'text',
    () => null,
    () => 5n,
    () => new Date(dice.below(1e9)),
    () => (dice.oneIn(4) ? Uint8Array.of(1, 2) : true),
  ]
  const containers = [
    () => [part(), part()],
    () => ({ a: part(), b: part() }),
    () => new Map([[part(), part()]]),
    () => new Set([part()]),
  ]
  return dice.pick<() => unknown>(depth > 0 && !dice.oneIn(4) ? containers : leaves)()
}

/** Every way in which a query might change a part of the value. */
function changesOf(value: unknown): (() => unknown)[] {
  if (typeof value !== 'object' || value === null) return []
  if (value instanceof Uint8Array) return [() => value.fill(9)]
  if (value instanceof Date) return [() => value.setTime(1), () => value.setUTCFullYear(1999)]
  if (value instanceof Set)
    return [
      ...[...value].flatMap(changesOf),
      () => value.add(1),
      () => value.delete(1),
      () => value.clear(),
    ]
  if (value instanceof Map)
    return [
      ...[...value].flat().flatMap(changesOf),
      () => value.set(1, 1),
      () => value.delete(1),
      () => value.clear(),
    ]
  const own = Array.isArray(value)
    ? [() => value.push(1), () => value.reverse()]
    : [() => Object.assign(value, { a: 1 }), () => Object.assign(value, { c: 1 })]
  return [...Object.values(value).flatMap(changesOf), ...own]
}

it('Frozen gives each reader the original value, even after an earlier reader tried to mutate it', () => {
  forSeeds(300, (dice) => {
    const text = encode({ value: valueOf(dice, 3) }, 'state')
    const frozen = new Frozen(text)
    const { value } = frozen
    let hasBytes = false
    for (const change of changesOf(value)) {
      try {
        assert.ok(change() instanceof Uint8Array, 'a change did not throw')
        hasBytes = true
      } catch (error) {
        if (!(error instanceof TypeError)) throw error
      }
    }
    assert.equal(encode(frozen.value, 'state'), text)
    assert.equal(frozen.value === value, !hasBytes)
  })
})

it.each([new Map([[1, 2]]), new Set([1]), new Date(5), [2, 1]].map((value) => [value]))(
  'no method of a frozen %o changes it, including those of later versions of Node.js',
  (original) => {
    const frozen = new Frozen(encode(original, 'state'))
    const value = frozen.value as Record<string, (...args: unknown[]) => unknown>
    for (const name of Object.getOwnPropertyNames(Object.getPrototypeOf(value)))
      for (const args of [[], [1], [99, () => 1]])
        try {
          value[name]!(...args)
        } catch (error) {
          if (!(error instanceof TypeError || error instanceof RangeError)) throw error
        }
    assert.equal(encode(value, 'state'), frozen.text)
  },
)
