import { describe, expect, it } from 'vitest'
import { OpenIncidents } from './open-incidents.ts'

const MEMBER = { isFenced: false, isStopping: false }
const blocked = { label: 'a', cause: 'Blocked' } as const
const threw = { label: 'a', cause: 'Threw' } as const

describe('OpenIncidents', () => {
  it('allows a Blocked incident to be withdrawn after one second, unless the node is fenced', () => {
    const open = new OpenIncidents()
    open.written(blocked, 5, 0)
    expect(open.survived(999, MEMBER)).toBeUndefined()
    expect(open.survived(60_000, { ...MEMBER, isFenced: true })).toBeUndefined()
    const survived = open.survived(1_000, MEMBER)
    expect(survived).toMatchObject({ label: 'a', at: 5 })
    open.withdrawn(survived!)
    expect(open.isEmpty).toBe(true)
  })

  it('allows an exception incident to be withdrawn ten seconds after it was recorded, unless the node is stopping', () => {
    const open = new OpenIncidents()
    open.admit(threw)
    expect(open.survived(60_000, MEMBER)).toBeUndefined()
    open.written(threw, 5, 0)
    expect(open.survived(9_999, MEMBER)).toBeUndefined()
    expect(open.survived(60_000, { ...MEMBER, isStopping: true })).toBeUndefined()
    expect(open.survived(10_000, MEMBER)).toMatchObject({ at: 5 })
  })

  it('keeps a newer incident of the same execution when the older incident is withdrawn', () => {
    const open = new OpenIncidents()
    open.written(blocked, 5, 0)
    const first = open.survived(1_000, MEMBER)!
    open.written(blocked, 6, 4_000)
    open.withdrawn(first)
    expect(open.survived(5_000, MEMBER)).toMatchObject({ at: 6 })
  })

  it('counts an exception, its repeats and the subsequent process exit as one incident', () => {
    const open = new OpenIncidents()
    const all = [threw, threw, { ...threw, cause: 'Exited' } as const]
    expect(all.map((each) => open.admit(each))).toEqual([true, false, false])
  })

  it('admits at most 32 exception incidents, a limit that does not apply to a process exit', () => {
    const open = new OpenIncidents()
    const admitted = Array.from({ length: 100 }, (_, i) => open.admit({ ...threw, label: `${i}` }))
    expect(admitted.filter(Boolean)).toHaveLength(32)
    expect(open.admit({ label: '99', cause: 'Exited' })).toBe(true)
  })
})
