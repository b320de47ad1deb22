import {
  type Crdt,
  GSet,
  HybridClock,
  LWWMap,
  MVRegister,
  ORMap,
  ORMultiMap,
  ORSet,
  PNCounterMap,
} from '@troupe/crdt'
import { expect, it, vi } from 'vitest'
import { shownCrdt, shownJson } from './shown-json.ts'

const replica = new HybridClock('a', { wallMs: () => 1_000 })
const key = (n: number) => `key-${String(n).padStart(4, '0')}`.padEnd(100, '.')
const item = (n: number) => ({ name: key(n), at: new Date(n) })

function check<T extends Crdt>(
  name: string,
  crdt: T,
  add: (crdt: T, n: number) => void,
  largeOf = (all: T): object => all,
) {
  it(`shownCrdt formats ${name} like shownJson(crdt.toJSON()), without reading all entries`, () => {
    for (let n = 0; n < 2_000; n++) {
      if (n < 600 && n % 50 === 0) expect(shownCrdt(crdt)).toBe(shownJson(crdt.toJSON()))
      add(crdt, n)
    }
    const expected = shownJson(crdt.toJSON())
    const large = largeOf(crdt) as Record<string, () => Iterable<unknown>>
    const method = 'entries' in large ? 'entries' : 'values'
    const unread = [...large[method]!()].values()
    using _ = vi.spyOn(large, method).mockReturnValue(unread)

    expect(shownCrdt(crdt)).toBe(expected)
    expect([...unread].length).toSatisfy((left: number) => left > 1_500 && left < 2_000)
  })
}

check('an LWWMap', LWWMap.create(replica), (map, n) => map.put(key(n), item(n)))
check('a GSet', GSet.create(replica), (set, n) => set.add(item(n)))
check('an ORSet', ORSet.create(replica), (set, n) => set.add(item(n)))
check('a PNCounterMap', PNCounterMap.create(replica), (map, n) => map.increment(key(n)))
check('an ORMap', ORMap.of(MVRegister).create(replica), (map, n) =>
  map.update(key(n), (each) => each.set(item(n))),
)
check('an ORMultiMap', ORMultiMap.create(replica), (map, n) => map.addBinding(key(n), item(n)))
check(
  'a set in a map',
  ORMultiMap.create(replica),
  (map, n) => map.addBinding('all', item(n)),
  (map) => map.get('all')!,
)

it('shownCrdt sorts a set in a map, and keeps the order within its elements', () => {
  const map = ORMultiMap.create<string, number[]>(replica)
  map.addBinding('moves', [2, 1])
  map.addBinding('moves', [1, 2])

  expect(shownCrdt(map)).toBe('{"moves":[[1,2],[2,1]]}')
})
