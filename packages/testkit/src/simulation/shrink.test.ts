import { describe, expect, it } from 'vitest'
import type { Fault } from './fault-plan.ts'
import { kindOfFailure, shrink } from './shrink.ts'
import type { Story } from './story-book.ts'

const fault = (atMs: number): Fault => ({ type: 'BreakLinks', atMs, a: 'a', b: 'b' })
const story = (faults: number, operations: number): Story => ({
  plans: [{ durationMs: 1_000, faults: Array.from({ length: faults }, (_, i) => fault(i)) }],
  workloads: { writes: Array.from({ length: operations }, (_, i) => i) },
})
const has = (each: Story, faults: readonly number[], operations: readonly number[]): boolean =>
  faults.every((atMs) => each.plans[0]?.faults.some((one) => one.atMs === atMs)) &&
  operations.every((one) => each.workloads['writes']?.includes(one))

describe('shrinking a failing scenario', () => {
  it('keeps only the faults and operations that are needed for the failure', async () => {
    const {
      story: left,
      runs,
      isMinimal,
    } = await shrink(story(40, 200), (each) => Promise.resolve(has(each, [7, 31], [150])), 200)

    expect(left.plans[0]?.faults.map(({ atMs }) => atMs)).toEqual([7, 31])
    expect(left.workloads['writes']).toEqual([150])
    expect(isMinimal).toBe(true)
    expect(runs).toBeLessThan(80)
  })

  it('removes all faults in a single run if the failure occurs without any fault', async () => {
    const { story: left, runs } = await shrink(story(10, 10), () => Promise.resolve(true), 50)

    expect(left.plans[0]?.faults).toEqual([])
    expect(runs).toBe(1)
  })

  it('stops at the run limit, and reports that the result is not minimal', async () => {
    const { runs, isMinimal } = await shrink(
      story(30, 30),
      (each) => Promise.resolve(has(each, [1, 11, 21], [1, 11, 21])),
      9,
    )

    expect([runs, isMinimal]).toEqual([9, false])
  })

  it('drops a fault that becomes unnecessary only after another fault has been removed', async () => {
    const needed = (each: Story): boolean =>
      has(each, [3], []) && (has(each, [1], []) || !has(each, [2], []))
    const { story: left } = await shrink(story(4, 0), (each) => Promise.resolve(needed(each)), 100)

    expect(left.plans[0]?.faults.map(({ atMs }) => atMs)).toEqual([3])
  })

  it('keeps all faults if all are needed for the failure', async () => {
    const all = [0, 1, 2, 3]
    const { story: left } = await shrink(
      story(4, 0),
      (each) => Promise.resolve(has(each, all, [])),
      100,
    )

    expect(left).toEqual(story(4, 0))
  })
})

describe('kindOfFailure', () => {
  it('is equal for errors whose first lines differ only in numbers and in text within parentheses', () => {
    expect(kindOfFailure(new Error('5 of 7 (a sees b)\nmore'))).toBe(
      kindOfFailure(new Error('4 of 7 (b sees a)')),
    )
  })

  it('differs for errors with different messages or classes', () => {
    const kinds = [new Error('lost'), new Error('doubled'), new RangeError('lost')].map(
      kindOfFailure,
    )

    expect(new Set(kinds).size).toBe(3)
  })
})
