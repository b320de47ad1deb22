import { expect, it } from 'vitest'
import { decodeFact } from '../wire/facts.ts'
import { StoreHeaderBuilder } from './store-header-builder.ts'

/** The writer of the keys, the unsent keys, and the writers of the copies in the header of process `new`. */
function noted(copy: StoreHeaderBuilder): unknown[] {
  const {
    writer,
    unsent,
    ages = [],
  } = copy.buildMetadata('new', { departed: [], active: [] }, [], 0, 0)
  const facts = ages.map((age) => decodeFact(age, 0))
  return [writer, unsent, facts.flatMap((fact) => (fact.kind === 'Copy' ? fact.copy.writer : []))]
}

const EVENTS = {
  loaded: (copy: StoreHeaderBuilder) =>
    copy.recoveryStarted({ replica: 'old', aliveAt: 0, unsent: ['x'] }),
  written: (copy: StoreHeaderBuilder) => copy.recordWrite('y'),
  recovered: (copy: StoreHeaderBuilder) => copy.recoveryFinished(0),
  superseded: (copy: StoreHeaderBuilder) => (copy.unsentKeys = new Set()),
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
  "StoreHeaderBuilder builds the store header's writer id, unsent keys and store descriptions from the lifecycle events %j (expected: %j)",
  (events, expected) => {
    const copy = new StoreHeaderBuilder()
    for (const event of events) EVENTS[event](copy)

    expect(noted(copy)).toEqual(expected)
  },
)

it("StoreHeaderBuilder.written requests a new store header on the first write during recovery, and on a write after a leaving node's last sync", () => {
  const copy = new StoreHeaderBuilder()
  EVENTS.loaded(copy)
  const before = [copy.recordWrite('a'), copy.recordWrite('b')]
  EVENTS.superseded(copy)

  expect([...before, copy.recordWrite('c')]).toEqual([true, false, true])
})
