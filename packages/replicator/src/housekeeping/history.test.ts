import { expect, it } from 'vitest'
import { History } from './history.ts'

/** `survivors`: one letter for each, by the writer of the copy. */
function returned(survivors: Record<string, string>): History {
  const history = new History()
  for (const [writer, ids] of Object.entries(survivors)) {
    const copy = { writer, survivors: ids.split(''), departed: [], active: [] }
    history.learn({ kind: 'Copy', copy, at: 10 })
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
  'History.confirm decides if a restored store is up to date from the nodes that may have outlived it (nodes %j, confirmed "%s")',
  (copies, expected) => {
    const confirmed = returned(copies).confirm((id) => id === 'm')

    expect(confirmed.map(({ writer }) => writer).join('')).toBe(expected)
  },
)

it('History reports a restored store that may be outdated as overdue once, and forgetBefore drops it only after that report', () => {
  const history = returned({ a: 'b' })
  history.learn({ kind: 'Outlived', name: 'c', at: 10 })
  expect(history.forgetBefore(20)).toEqual([])
  expect([9, 10, 11].map((at) => history.overdue(at).length)).toEqual([0, 1, 0])
  expect(history.forgetBefore(20)).toHaveLength(1)

  expect([...history.facts()]).toEqual([])
})

it('History keeps the earliest time of a departure, so that an old copy cannot make it seem recent', () => {
  const history = new History()
  for (const at of [20, 10, 30]) {
    history.learn({ kind: 'Outlived', name: 'a', at })
    history.learn({ kind: 'Forgotten', name: 'a', at })
  }

  expect([history.timeOf('Outlived', 'a'), history.timeOf('Forgotten', 'a')]).toEqual([10, 30])
})
