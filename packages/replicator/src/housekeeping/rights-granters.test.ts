import { expect, it } from 'vitest'
import { RightsGranters } from './rights-granters.ts'
import type { Granted } from '../wire/facts.ts'

const names = Array.from({ length: 1_000 }, (_, index) => `k${index}`)

it.each<[string, (Granted | undefined)[], string | undefined]>([
  ['none if there are no candidates', [], undefined],
  ['the first node if none is known to grant rights', [undefined, [], ['seats']], '0'],
  [
    'the first node that grants rights for the counter',
    [undefined, ['seats'], ['stock'], ['stock']],
    '2',
  ],
  ['a node that grants too many counters to list', [[], true], '1'],
])(
  "RightsGranters.heirOf chooses the node that inherits a leaving node's decrement rights for a bounded counter: %s",
  (_, members, expected) => {
    const granters = new RightsGranters()
    const nodes = members.map((granted, index) => {
      if (granted !== undefined) granters.countersByPeer.set(String(index), granted)
      return { address: 'a:1', uid: String(index) }
    })

    expect(granters.heirOf('stock', nodes)?.uid).toBe(expected)
  },
)

it('RightsGranters announces by name up to 100 bounded counters for which this node grants rights, and a wildcard if there are more', () => {
  const granters = new RightsGranters()

  expect(names.filter((name) => granters.changeGranterCount(name, 1))).toHaveLength(101)
  expect(granters.localCounters).toBe(true)
  expect(names.slice(1).filter((name) => granters.changeGranterCount(name, -1))).toHaveLength(100)
  expect(granters.localCounters).toEqual(['k0'])
})

it('RightsGranters.recordGrantCall records a bounded counter once however often it is called, and records at most 101 counters', () => {
  const granters = new RightsGranters()
  for (const name of names) for (const _ of [1, 2]) granters.recordGrantCall(name)
  granters.changeGranterCount('k0', -1)

  expect(granters.localCounters).toEqual(names.slice(1, 101))
})
