import { describe, expect, it } from 'vitest'
import { encodeState, mergeState } from './crdt.ts'
import { IVar } from './i-var.ts'

describe('IVar', () => {
  it('accepts the same value again, and throws IVAR_ALREADY_SET for a different value', () => {
    const winner = IVar.create<{ name: string }>()
    expect(winner.value).toBeUndefined()
    winner.set({ name: 'ada' })
    winner.set({ name: 'ada' })

    expect(winner.value).toEqual({ name: 'ada' })
    expect(() => winner.set({ name: 'bob' })).toThrow(
      expect.objectContaining({ code: 'IVAR_ALREADY_SET' }) as Error,
    )
  })

  it('reports a conflict with both values when two replicas set it differently', () => {
    const [a, b] = [IVar.create<string>(), IVar.create<string>()]
    a.set('red')
    b.set('blue')
    mergeState(a, encodeState(b))
    mergeState(b, encodeState(a))

    expect(() => a.value).toThrow(expect.objectContaining({ code: 'IVAR_CONFLICT' }) as Error)
    expect(a.values).toEqual(b.values)
    expect(a.toJSON()).toEqual({ conflict: ['blue', 'red'] })
  })
})
