import { describe, expect, it } from 'vitest'
import { Reachability } from './reachability.ts'

describe('Reachability', () => {
  it('counts a node as unreachable until every observer that reported it has withdrawn its report', () => {
    const both = Reachability.none.withObservation('a', 'c', false).withObservation('b', 'c', false)

    expect(both.unreachable()).toEqual(new Set(['c']))
    expect(both.withObservation('a', 'c', true).unreachable()).toEqual(new Set(['c']))
    expect(
      both.withObservation('a', 'c', true).withObservation('b', 'c', true).isAllReachable,
    ).toBe(true)
  })

  it('excludes the reports of ignored observers', () => {
    const table = Reachability.none
      .withObservation('a', 'c', false)
      .withObservation('b', 'd', false)

    expect(table.unreachable(new Set(['a']))).toEqual(new Set(['d']))
  })

  it('returns the same instance if an observation changes nothing', () => {
    const table = Reachability.none.withObservation('a', 'b', false)

    expect(table.withObservation('a', 'b', false)).toBe(table)
    expect(Reachability.none.withObservation('a', 'b', true)).toBe(Reachability.none)
  })

  it('keeps the newest reports of each observer when merged in either order', () => {
    const older = Reachability.none.withObservation('a', 'b', false)
    const newer = older.withObservation('a', 'b', true).withObservation('a', 'c', false)

    expect(String(older.merge(newer))).toBe(String(newer))
    expect(String(newer.merge(older))).toBe(String(newer))
  })

  it('does not restore a withdrawn report when merged with an older table', () => {
    const suspected = Reachability.none.withObservation('a', 'b', false)
    const takenBack = suspected.withObservation('a', 'b', true)

    expect(takenBack.merge(suspected).isAllReachable).toBe(true)
  })

  it('drops reports by and about nodes that are no longer members', () => {
    const table = Reachability.none
      .withObservation('a', 'b', false)
      .withObservation('b', 'a', false)

    const left = table.retain((key) => key === 'a')

    expect([...left.rows.keys()]).toEqual(['a'])
    expect(left.isAllReachable).toBe(true)
  })
})
