import { describe, expect, it } from 'vitest'
import { encodeState, mergeState } from './crdt.ts'
import { DisableWinsFlag, EnableWinsFlag } from './flag.ts'
import { HybridClock } from './hybrid-clock.ts'

describe.each([
  { type: EnableWinsFlag, winner: true },
  { type: DisableWinsFlag, winner: false },
])('$type.typeName', ({ type, winner }) => {
  it('starts disabled, and follows the last local enable or disable', () => {
    const flag = type.create(new HybridClock('a', { wallMs: () => 1 }))
    expect(flag.isEnabled).toBe(false)
    flag.enable()
    expect(flag.isEnabled).toBe(true)
    flag.disable()
    expect(flag.isEnabled).toBe(false)
  })

  it(`is ${winner ? 'on' : 'off'} after a concurrent enable and disable`, () => {
    const [a, b] = [type, type].map((each, index) =>
      each.create(new HybridClock(`r${index}`, { wallMs: () => 1 })),
    ) as [EnableWinsFlag, EnableWinsFlag]
    a.enable()
    mergeState(b, encodeState(a))
    a.enable()
    b.disable()
    mergeState(a, encodeState(b))
    mergeState(b, encodeState(a))
    expect([a.isEnabled, b.isEnabled]).toEqual([winner, winner])

    b.disable()
    mergeState(a, encodeState(b))

    expect(a.isEnabled).toBe(false)
  })
})
