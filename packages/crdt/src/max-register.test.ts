import { describe, expect, it } from 'vitest'
import { encodeState, mergeState } from './crdt.ts'
import { MaxRegister } from './max-register.ts'
import { ByteReader, WireError } from './wire/index.ts'

describe('MaxRegister', () => {
  it('keeps the largest value that was set or merged', () => {
    const [a, b] = [MaxRegister.create(), MaxRegister.create()]
    a.set(5)
    a.set(3)
    b.set(4)

    expect(mergeState(a, encodeState(b))).toBe(false)
    expect(mergeState(b, encodeState(a))).toBe(true)
    expect([a.value, b.value]).toEqual([5, 5])
    expect(a.changes).toBe(1)
  })

  it('rejects NaN in set, and Infinity in a merged state', () => {
    const a = MaxRegister.create()
    const infinite = Uint8Array.of(1, 0x7f, 0xf0, 0, 0, 0, 0, 0, 0)

    expect(() => a.set(Number.NaN)).toThrow(
      expect.objectContaining({ code: 'INVALID_VALUE' }) as Error,
    )
    expect(() => a.merge(new ByteReader(infinite))).toThrow(WireError)
    expect(a.value).toBeUndefined()
  })
})
