import { describe, expect, it } from 'vitest'
import { type Crdt, encodeState, mergeState, type Replica } from './crdt.ts'
import { entryName, examine, heldValues } from './held-values.ts'
import {
  GSet,
  HybridClock,
  IVar,
  LWWMap,
  LWWRegister,
  MVRegister,
  ORMap,
  ORMultiMap,
  ORSet,
} from './index.ts'

type Item = { sizes: unknown[] }
const replica = (id: string) => new HybridClock(id, { wallMs: () => 1_000 })
const changed = (crdt: Crdt) =>
  [...heldValues(crdt)]
    .filter((held) => examine(held).isChanged)
    .map((held) => entryName(crdt, held))

function describeType<T extends Crdt>(
  create: (replica: Replica) => T,
  write: (crdt: T, item: Item) => void,
  read: (crdt: T) => Item | undefined,
  entry?: string,
) {
  describe(create(replica('a')).typeName, () => {
    it.each(['writer', 'reader', 'alone'] as const)(
      'examine() detects an in-place mutation of a stored value only on the replica where it happened (%s)',
      (where) => {
        const all = {
          writer: create(replica('a')),
          reader: create(replica('b')),
          alone: create(replica('c')),
        }
        for (const each of [all.writer, all.alone]) write(each, { sizes: [2, new Set(['b', 'a'])] })
        mergeState(all.reader, encodeState(all.writer))
        void all.alone.digest
        read(all[where])!.sizes.reverse()
        encodeState(all[where])
        for (const [name, each] of Object.entries(all))
          expect(changed(each)).toEqual(name === where ? [entry] : [])
      },
    )
  })
}

describeType(
  (id) => LWWMap.create<string, Item>(id),
  (map, item) => map.put('tea', item),
  (map) => map.get('tea'),
  'tea',
)
describeType(
  (id) => LWWRegister.create<Item>(id),
  (crdt, item) => crdt.set(item),
  ({ value }) => value,
)
describeType(
  (id) => MVRegister.create<Item>(id),
  (crdt, item) => crdt.set(item),
  ({ values }) => values[0],
)
describeType(
  (id) => IVar.create<Item>(id),
  (crdt, item) => crdt.set(item),
  ({ value }) => value,
)
describeType(
  (id) => GSet.create<Item>(id),
  (set, item) => set.add(item),
  (set) => set.toJSON()[0],
)
describeType(
  (id) => ORSet.create<Item>(id),
  (set, item) => set.add(item),
  (set) => set.toJSON()[0],
)
describeType(
  (id) => ORMultiMap.create<string, Item>(id),
  (map, item) => map.addBinding('tea', item),
  (map) => map.get('tea')?.toJSON()[0],
  'tea',
)
describeType(
  (id) => ORMap.of<string, MVRegister<Item>>(MVRegister).create(id),
  (map, item) => map.update('tea', (register) => register.set(item)),
  (map) => map.get('tea')?.values[0],
  'tea',
)

it('examine() reports no in-place mutation for an ORSet element that is removed, modified and added again', () => {
  const set = ORSet.create<Item>(replica('a'))
  set.add({ sizes: [] })
  encodeState(set)
  const item = set.toJSON()[0]!
  set.remove(item)
  item.sizes.push(1)
  set.add(item)
  expect(changed(set)).toEqual([])
})

it('examine() reports no in-place mutation for an MVRegister that is set twice without being encoded in between', () => {
  const register = MVRegister.create<Item>(replica('a'))
  for (const size of [1, 2]) {
    register.set({ sizes: [size] })
    expect(changed(register)).toEqual([])
  }
})

it('examine() reports an LWWMap value that was mutated in place to contain a function, which cannot be encoded', () => {
  const map = LWWMap.create<string, Item>(replica('a'))
  map.put('tea', { sizes: [] })
  map.get('tea')!.sizes.push(() => {})
  expect(changed(map)).toEqual(['tea'])
})

it('heldValues visits each entry of an LWWMap once even if the map is written during the iteration', () => {
  const map = LWWMap.create<string, number>(replica('a'))
  for (const key of 'abc') map.put(key, 1)
  const seen = []
  for (const { key } of heldValues(map)) {
    seen.push(key)
    map.put(key!, 2)
  }
  expect(seen).toEqual(['a', 'b', 'c'])
})
