import { expect, it } from 'vitest'
import { ClusterHistory } from './cluster-history.ts'

/** `survivors`: one letter for each, by the writer of the copy. */
function returned(survivors: Record<string, string>): ClusterHistory {
  const history = new ClusterHistory()
  for (const [writer, ids] of Object.entries(survivors)) {
    const copy = { writer, survivors: ids.split(''), departed: [], active: [] }
    history.recordFact({ kind: 'Copy', copy, at: 10 })
  }
  return history
}

it.each([
  [{ a: '' }, 'a'],
  [{ a: 'b' }, ''],
  [{ a: 'b', b: 'a' }, 'ab'],
  [{ a: 'b', b: 'c' }, ''],
  [{ a: 'x', b: '' }, 'b'],
  [{ a: 'xm' }, 'a'],
  [{ a: 'bc', b: 'ac' }, 'ab'],
  [{ a: 'bc', b: 'c' }, ''],
  [{ a: 'bcd', b: 'acd' }, ''],
])(
  'ClusterHistory.takeConfirmedCopies decides if a restored store is up to date from the nodes that may have outlived it (nodes %j, confirmed "%s")',
  (copies, expected) => {
    const confirmed = returned(copies).takeConfirmedCopies((id) => id === 'm')

    expect(confirmed.map(({ writer }) => writer).join('')).toBe(expected)
  },
)

it('ClusterHistory reports a restored store that may be outdated as overdue once, and forgetBefore drops it only after that report', () => {
  const history = returned({ a: 'b' })
  history.recordFact({ kind: 'Outlived', name: 'c', at: 10 })
  expect(history.forgetBefore(20)).toEqual([])
  expect([9, 10, 11].map((at) => history.takeOverdueCopies(at).length)).toEqual([0, 1, 0])
  expect(history.forgetBefore(20)).toHaveLength(1)

  expect([...history.facts()]).toEqual([])
})

it('ClusterHistory keeps the earliest time of a departure, so that an old copy cannot make it seem recent', () => {
  const history = new ClusterHistory()
  for (const at of [20, 10, 30]) {
    history.recordFact({ kind: 'Outlived', name: 'a', at })
    history.recordFact({ kind: 'Forgotten', name: 'a', at })
  }

  expect([history.timeOf('Outlived', 'a'), history.timeOf('Forgotten', 'a')]).toEqual([10, 30])
})
