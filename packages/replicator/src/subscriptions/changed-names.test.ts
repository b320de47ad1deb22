import {
  encodeState,
  GCounter,
  GSet,
  HybridClock,
  LWWMap,
  mergeState,
  ORMultiMap,
  ORSet,
  type ReadonlyGCounter,
  type ReadonlyLWWMap,
  type ReadonlyORSet,
} from '@troupe/crdt'
import { expect, expectTypeOf, it } from 'vitest'
import { changedNames, type NameIn } from './changed-names.ts'

const clock = new HybridClock('A', { wallMs: () => 1_000_000 })

it('changedNames classifies the changed entries of an LWWMap as added, updated or removed', () => {
  const prices = LWWMap.create<string, number>(clock)
  for (const name of ['apple', 'pear', 'plum', 'fig']) prices.put(name, 1)
  const since = prices.changes
  prices.put('apple', 2)
  prices.remove('pear')
  prices.put('cherry', 1)
  prices.remove('plum')
  prices.put('plum', 3)
  const changed = changedNames(prices, since)

  expect([...changed]).toEqual(['apple', 'pear', 'cherry', 'plum'])
  expect(changed.added).toEqual(['cherry', 'plum'])
  expect(changed.updated).toEqual(['apple'])
  expect(changed.removed).toEqual(['pear'])
  expect(changedNames(prices, 0).added).toEqual(['fig', 'apple', 'cherry', 'plum'])
})

it('changedNames classifies the entries of an ORMultiMap as added, updated or removed, for local and merged changes alike', () => {
  const [here, there] = [clock, new HybridClock('B', { wallMs: () => 1_000_000 })].map(
    (replica) => {
      const tags = ORMultiMap.create<string, string>(replica)
      for (const name of ['apple', 'pear']) tags.addBinding(name, replica.id)
      return tags
    },
  ) as [ORMultiMap<string, string>, ORMultiMap<string, string>]
  mergeState(there, encodeState(here))
  const since = [here.changes, there.changes]
  here.addBinding('apple', 'red')
  here.addBinding('cherry', 'red')
  here.remove('pear')
  mergeState(there, encodeState(here))
  there.remove('pear')

  for (const [index, tags] of [here, there].entries()) {
    const changed = changedNames(tags, since[index] ?? 0)
    expect([...changed.added]).toEqual(['cherry'])
    expect([...changed.updated]).toEqual(['apple'])
    expect([...changed.removed]).toEqual(['pear'])
  }
})

it.each([ORSet, GSet])(
  'changedNames lists the elements that were added to or removed from a set',
  (type) => {
    const names = type.create<string>(clock)
    names.add('apple')
    names.add('pear')
    const since = names.changes
    names.add('plum')
    if (names instanceof ORSet) names.remove('pear')
    const changed = changedNames(names, since)

    expect(changed.added).toEqual(['plum'])
    expect(changed.updated).toEqual([])
    expect(changed.removed).toEqual(names instanceof ORSet ? ['pear'] : [])
  },
)

it('changedNames lists the replicas that incremented a GCounter as updated', () => {
  const views = GCounter.create(clock)
  views.increment()

  expect(changedNames(views, 0).updated).toEqual(['A'])
  expect([...changedNames(undefined, 0)]).toEqual([])
})

it('NameIn resolves to the key type of a map, the element type of a set, and string for a counter', () => {
  expectTypeOf<NameIn<ReadonlyLWWMap<'apple' | 'pear', number>>>().toEqualTypeOf<'apple' | 'pear'>()
  expectTypeOf<NameIn<ReadonlyORSet<number>>>().toEqualTypeOf<number>()
  expectTypeOf<NameIn<ReadonlyGCounter>>().toEqualTypeOf<string>()
  expectTypeOf<NameIn<unknown>>().toEqualTypeOf<unknown>()
})
