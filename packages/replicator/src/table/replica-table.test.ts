import { GCounter, HybridClock, LWWMap } from '@troupe/crdt'
import { ByteWriter } from '@troupe/crdt/wire'
import { describe, expect, it } from 'vitest'
import type { AnyKey } from '../key.ts'
import { GCounterKey, LWWMapKey } from '../key.ts'
import { type Entry, ReplicaTable } from './replica-table.ts'

const Prices = LWWMapKey.create<string, number>('prices')
const Views = GCounterKey.create('views')

function tableOf(id: string, messageBytesMax = 60_000, wallMs = 1_000_000) {
  const changed: string[] = []
  const table = new ReplicaTable(
    new HybridClock(id, { wallMs: () => wallMs }),
    { messageBytesMax, valueBytesMax: 1_000, keysMax: 1_000, types: [] },
    (entry, since) => changed.push(`${entry.name} from ${since}`),
  )
  return { table, changed }
}

function put(table: ReplicaTable, key: string, value: number): Entry {
  table.update(Prices, (map: LWWMap<string, number>) => map.put(key, value), 0)
  return table.find('prices') as Entry
}

/** Everything `from` has of a key, in as many messages as it takes; how many that were. */
function copy(from: ReplicaTable, to: ReplicaTable, key: AnyKey): number {
  const entry = from.find(key.name) as Entry
  let messages = 0
  for (let upTo = 0; upTo < entry.changes; messages++) {
    const changes = from.encodeDelta(entry, upTo)
    upTo = changes.upTo
    to.merge(key.name, key.type.typeName, changes.state, 0)
  }
  return messages
}

describe('ReplicaTable.update', () => {
  it("applies the change at once, and passes the key's previous change number to the change listener", () => {
    const { table, changed } = tableOf('A')
    put(table, 'apple', 3)
    put(table, 'pear', 4)

    expect(table.find('prices')?.value?.toJSON()).toEqual({ apple: 3, pear: 4 })
    expect(changed).toEqual(['prices from 0', 'prices from 1'])
  })

  it('creates no key when the modify function changes nothing', () => {
    const { table, changed } = tableOf('A')

    expect(table.update(Prices, () => undefined, 0)).toBe(true)
    expect([table.size, changed]).toEqual([0, []])
  })

  it('keeps the changes that the modify function made before it threw', () => {
    const { table, changed } = tableOf('A')
    const fail = (map: LWWMap<string, number>): never => {
      map.put('apple', 3)
      throw new Error('halfway')
    }

    expect(() => table.update(Prices, fail, 0)).toThrow('halfway')
    expect(table.find('prices')?.value?.toJSON()).toEqual({ apple: 3 })
    expect(changed).toEqual(['prices from 0'])
  })

  it('throws KEY_HAS_OTHER_TYPE for a key of another type, and leaves the value unchanged', () => {
    const { table } = tableOf('A')
    put(table, 'apple', 3)

    expect(() => table.update(GCounterKey.create('prices'), () => undefined, 0)).toThrow(
      expect.objectContaining({
        code: 'KEY_HAS_OTHER_TYPE',
        message: expect.stringContaining('prices is a LWWMap, not a GCounter') as string,
      }),
    )
    expect(table.find('prices')?.value?.toJSON()).toEqual({ apple: 3 })
  })
})

describe('ReplicaTable, merging remote changes', () => {
  it('gives two replicas the same digest after they exchange their changes', () => {
    const [a, b] = [tableOf('A').table, tableOf('B').table]
    put(a, 'apple', 3)
    put(b, 'pear', 4)
    copy(a, b, Prices)
    copy(b, a, Prices)

    expect(a.tree.root).toEqual(b.tree.root)
    expect(b.merge('prices', 'LWWMap', a.encodeDelta(a.find('prices') as Entry, 0).state, 0)).toBe(
      'Same',
    )
  })

  it('converges when a large change set is split into several messages', () => {
    const [a, b] = [tableOf('A', 500).table, tableOf('B').table]
    for (let i = 0; i < 200; i++) put(a, `key-${i}`, i)

    expect(copy(a, b, Prices)).toBeGreaterThan(3)
    expect(a.tree.root).toEqual(b.tree.root)
  })

  it('returns UnknownType for an unknown CRDT type', () => {
    expect(tableOf('A').table.merge('k', 'Mystery', new Uint8Array(), 0)).toBe('UnknownType')
  })

  it('returns OtherType for a key of another type, and leaves the value unchanged', () => {
    const { table } = tableOf('A')
    put(table, 'apple', 3)

    expect(table.merge('prices', 'GCounter', new Uint8Array([0]), 0)).toBe('OtherType')
    expect(table.find('prices')?.value?.toJSON()).toEqual({ apple: 3 })
  })

  it.each([
    ['no bytes', new Uint8Array()],
    ['arbitrary bytes', new Uint8Array([9, 9, 9])],
    ['trailing bytes', new Uint8Array([0, 1])],
  ])('returns Undecodable for a malformed state, and changes nothing: %s', (_, state) => {
    const { table, changed } = tableOf('A')

    expect(table.merge('prices', 'LWWMap', state, 0)).toBe('Undecodable')
    expect([table.size, changed]).toEqual([0, []])
  })

  it('rejects an entry whose timestamp is too far ahead, and merges the other entries of the message', () => {
    const { table } = tableOf('A')
    const ahead = tableOf('B', 60_000, 2_000_000).table
    const now = tableOf('C').table
    put(now, 'pear', 1)
    copy(now, ahead, Prices)
    put(ahead, 'apple', 3)

    const { state } = ahead.encodeDelta(ahead.find('prices') as Entry, 0)
    expect(table.merge('prices', 'LWWMap', state, 0)).toBe('StampTooFarAhead')
    expect(table.find('prices')?.value?.toJSON()).toEqual({ pear: 1 })
  })
})

describe('a deleted key in a ReplicaTable', () => {
  it('stays deleted after a local update or a remote merge', () => {
    const [a, b] = [tableOf('A').table, tableOf('B').table]
    put(a, 'apple', 3)
    put(b, 'pear', 4)
    a.delete('prices', 0)

    expect(a.update(Prices, () => undefined, 0)).toBe(false)
    const { state } = b.encodeDelta(b.find('prices') as Entry, 0)
    expect(a.merge('prices', 'LWWMap', state, 0)).toBe('Deleted')
    expect(a.find('prices')?.value).toBeUndefined()
    expect(a.delete('prices', 0)).toBeUndefined()
  })

  it('has the same digest whether or not the replica ever held its value', () => {
    const [a, b] = [tableOf('A').table, tableOf('B').table]
    put(a, 'apple', 3)
    a.delete('prices', 0)
    expect(a.tree.root).not.toEqual(b.tree.root)
    b.delete('prices', 0)

    expect(a.tree.root).toEqual(b.tree.root)
  })

  it('has a change number one higher than that of its last update', () => {
    const { table } = tableOf('A')
    const before = put(table, 'apple', 3).changes
    table.delete('prices', 0)

    expect(table.find('prices')?.changes).toBe(before + 1)
  })
})

it("ReplicaTable omits an empty map from its digest once the map's last removal is older than the compareRemovalsSince cutoff", () => {
  const { table } = tableOf('A')
  const empty = table.tree.root
  put(table, 'apple', 3)
  expect(table.tree.root).not.toEqual(empty)
  table.update(Prices, (map: LWWMap<string, number>) => map.remove('apple'), 0)
  expect(table.tree.root).not.toEqual(empty)
  table.setDigestCutoff(1_000_001)

  expect(table.tree.root).toEqual(empty)
})

it('ReplicaTable.includes returns false for a state that cannot be decoded', () => {
  const { table } = tableOf('A')
  put(table, 'apple', 1)

  expect(table.includes('prices', 'LWWMap', new Uint8Array([99]))).toBe(false)
})

it('ReplicaTable.collect drops only the tombstones that are older than the cutoff', () => {
  const { table } = tableOf('A')
  put(table, 'apple', 3)
  table.update(Prices, (map: LWWMap<string, number>) => map.remove('apple'), 0)
  table.update(Views, (counter: GCounter) => counter.increment(), 0)

  expect(table.purgeTombstones(1_000_000)).toBe(0)
  expect(table.purgeTombstones(1_000_001)).toBe(1)
  expect(table.find('prices')?.value).toMatchObject({ tombstones: 0 })
})

it('ReplicaTable.encodeDelta reports the latest change number as upTo even if the requested changes were garbage collected', () => {
  const { table } = tableOf('A')
  put(table, 'apple', 3)
  const from = table.find('prices')?.changes ?? 0
  table.update(Prices, (map: LWWMap<string, number>) => map.remove('apple'), 0)
  table.purgeTombstones(1_000_001)
  const entry = table.find('prices') as Entry

  expect(table.encodeDelta(entry, from).upTo).toBe(entry.changes)
})

it('ReplicaTable merges a state written by a standalone GCounter', () => {
  const writer = new ByteWriter()
  const counter = GCounter.create(new HybridClock('B', { wallMs: () => 1 }))
  counter.increment(5)
  counter.writeState(writer)
  const { table } = tableOf('A')

  expect(table.merge('views', 'GCounter', writer.finish(), 0)).toBe('Changed')
  expect(table.find('views')?.value?.toJSON()).toBe(5)
})

describe('ReplicaTable.entriesWithPrefix', () => {
  it('follows the keys that are added, deleted, dropped and created again in a large table', () => {
    const { table } = tableOf('A')
    const add = (name: string) =>
      table.update(GCounterKey.create(name), (n: GCounter) => n.increment(), 0)
    const found = () => table.entriesWithPrefix('room-7/').map(({ name }) => name.slice(7))
    for (let i = 0; i < 1_500; i++) add(`room-${i % 500}/${1_500 - i}`)
    expect(found()).toEqual(['1493', '993', '493'])

    table.expire(table.find('room-7/1493') as Entry)
    table.remove('room-7/493')
    table.delete('room-7/unseen', 0)
    add('room-7/1493')

    expect(found()).toEqual(['993', 'unseen', '1493'])
  })
})
