import { expect, it } from 'vitest'
import { factOf } from './ages.ts'
import { OwnCopy } from './own-copy.ts'

/** The writer of the keys, the unsent keys, and the writers of the copies in the header of process `new`. */
function noted(copy: OwnCopy): unknown[] {
  const { writer, unsent, ages = [] } = copy.notes('new', { departed: [], active: [] }, [], 0, 0)
  const facts = ages.map((age) => factOf(age, 0))
  return [writer, unsent, facts.flatMap((fact) => (fact.kind === 'Copy' ? fact.copy.writer : []))]
}

const EVENTS = {
  loaded: (copy: OwnCopy) => copy.loaded({ replica: 'old', aliveAt: 0, unsent: ['x'] }),
  written: (copy: OwnCopy) => copy.written('y'),
  recovered: (copy: OwnCopy) => copy.recovered(0),
  superseded: (copy: OwnCopy) => (copy.unsent = new Set()),
}

it.each<[(keyof typeof EVENTS)[], unknown[]]>([
  [['written'], [undefined, undefined, ['new']]],
  [['loaded'], ['old', ['x'], ['old', 'new']]],
  [
    ['loaded', 'written'],
    [undefined, undefined, ['old', 'new']],
  ],
  [
    ['loaded', 'recovered'],
    [undefined, undefined, ['new']],
  ],
  [
    ['superseded', 'written'],
    [undefined, ['y'], ['new']],
  ],
])(
  "OwnCopy builds the store header's writer id, unsent keys and store descriptions from the lifecycle events %j (expected: %j)",
  (events, expected) => {
    const copy = new OwnCopy()
    for (const event of events) EVENTS[event](copy)

    expect(noted(copy)).toEqual(expected)
  },
)

it("OwnCopy.written requests a new store header on the first write during recovery, and on a write after a leaving node's last sync", () => {
  const copy = new OwnCopy()
  EVENTS.loaded(copy)
  const before = [copy.written('a'), copy.written('b')]
  EVENTS.superseded(copy)

  expect([...before, copy.written('c')]).toEqual([true, false, true])
})
