import { setImmediate as turn } from 'node:timers/promises'
import { afterEach, describe, expect, it } from 'vitest'
import { Attribution, CELL, fieldsOf, labelOf } from './attribution.ts'
import type { Execution } from './guard.ts'

let now = 1
const attribution = new Attribution(() => now)
const call = (name: string, isRetry = false): Execution => ({
  entity: 'report|7',
  name,
  attemptId: 'id',
  isRetry,
})

/** The method that the watchdog would see. */
function shown(): string | undefined {
  const { cells, label } = attribution
  if (cells[CELL.token] === 0) return undefined
  return fieldsOf(label.toString('utf16le', 0, cells[CELL.length])).method
}

const shownLater = (): Promise<string | undefined> => turn().then(shown)

afterEach(() => attribution.sweep(Infinity))

describe('Attribution', () => {
  it.each([false, true])(
    'returns the result of the function that it runs, and rethrows its error (retry: %s)',
    (isRetry) => {
      expect(attribution.run(1, call('a', isRetry), shown)).toBe('a')
      expect(() => attribution.run(1, call('a', isRetry), () => JSON.parse('{'))).toThrow(
        SyntaxError,
      )
      expect(shown()).toBeUndefined()
    },
  )

  it('reports the outer execution as current again after a nested execution ends', () => {
    const nested = () => [attribution.run(1, call('b'), shown), shown()]
    expect(attribution.run(1, call('a'), nested)).toEqual(['b', 'a'])
  })

  it('attributes an asynchronous callback to the call that scheduled it, but only if that call is a retry', async () => {
    const seen = await Promise.all([
      attribution.run(1, call('a', true), shownLater),
      attribution.run(1, call('first'), shownLater),
      attribution.run(1, call('b', true), shownLater),
      shownLater(),
    ])
    expect(seen).toEqual(['a', undefined, 'b', undefined])
  })

  it.each([
    [999, 'a'],
    [1_000, undefined],
  ])(
    'stops attributing callbacks to a retry one second after the retry ends (time since the end: %i ms, attributed method: %s)',
    async (ms, expected) => {
      let late: Promise<string | undefined> | undefined
      await attribution.run(1, call('a', true), async () => void (late = shownLater()))
      attribution.run(1, call('other', true), () => new Promise(() => {})).catch(() => {})
      attribution.sweep((now += ms))
      expect(await late).toBe(expected)
    },
  )

  it('stops tracking an unfinished retry after five minutes', async () => {
    const seen = attribution.run(1, call('a', true), async () => {
      await turn()
      const before = await shownLater()
      await turn()
      return [before, await shownLater()]
    })
    attribution.sweep((now += 299_999))
    for (let i = 0; i < 2; i++) await turn()
    attribution.sweep(++now)
    expect(await seen).toEqual(['a', undefined])
  })

  it('does not call then() on a thenable that a retry returns', () => {
    let runs = 0
    // oxlint-disable-next-line unicorn/no-thenable
    attribution.run(1, call('a', true), () => ({ then: () => runs++ }))
    expect(runs).toBe(0)
  })

  it('gives different labels to long attempt ids that differ only in the last character', () => {
    const long = (end: string) => ({ ...call('a'), attemptId: 'x'.repeat(5_000) + end })
    expect(labelOf(long('1'))).not.toBe(labelOf(long('2')))
    const read = () => attribution.label.toString('utf16le', 0, attribution.cells[CELL.length])
    expect(attribution.run(1, long('1'), read)).toBe(labelOf(long('1')))
  })
})
