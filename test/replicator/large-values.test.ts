import { type Crdt, encodeState } from '@troupe/crdt'
import { encode } from '@troupe/crdt/wire'
import { GSetKey, LWWMapKey, ORSetKey, type ReplicatorSettings } from '@troupe/replicator'
import { expect, it } from 'vitest'
import { replicatorProtocol } from '../../packages/replicator/src/wire/protocol.ts'
import { type Node, Nodes, Prices, Views } from './machines.ts'

const Pages = LWWMapKey.create<string, string>('pages')
const Documents = LWWMapKey.create<string, object>('documents')
const Grown = GSetKey.create<object>('grown')
const Tags = ORSetKey.create<object>('tags')
const FRAME_BYTES = 64 * 1_024
const codec = replicatorProtocol.codec(undefined as never)

function two(settings?: Partial<ReplicatorSettings>): {
  readonly nodes: Nodes
  readonly a: Node
  readonly b: Node
  largest: () => number
} {
  const nodes = new Nodes('ab', settings)
  const [a, b] = nodes.all as [Node, Node]
  let largest = 0
  nodes.loses = (_from, _to, message) => {
    largest = Math.max(largest, encode(codec, message).length)
    return false
  }
  return { nodes, a, b, largest: () => largest }
}

it.each([5_000, 100_000])(
  'a map of %i entries replicates in messages smaller than 64 KiB',
  (count) => {
    const { nodes, a, b, largest } = two()
    a.update(Prices, (map) => {
      for (let i = 0; i < count; i++) map.put(`product-${i}`, i)
    })
    a.update(Views, (counter) => counter.increment())
    nodes.deliver()

    expect(nodes.areEqual()).toBe(true)
    expect(b.replicator.table.find('prices')?.value).toMatchObject({ size: count })
    expect(largest()).toBeLessThan(FRAME_BYTES)
  },
)

it('a map entry larger than a frame is sent in pieces, and is resent if a piece is lost', () => {
  const { nodes, a, b, largest } = two()
  const text = 'x'.repeat(300_000)
  const count = nodes.loses
  let left = 1
  nodes.loses = (from, to, message) => {
    count(from, to, message)
    return message.type === 'Piece' && left-- > 0
  }
  a.update(Pages, (map) => map.put('front', text))
  a.put('apple', 1)
  nodes.deliver()
  expect(b.prices()).toEqual({ apple: 1 })
  expect(b.replicator.table.find('pages')).toBeUndefined()
  nodes.advance(1_000)

  expect(b.replicator.table.find('pages')?.value?.toJSON()).toEqual({ front: text })
  expect(largest()).toBeLessThan(FRAME_BYTES)
})

it('an update with an entry larger than valueBytesMax fails with INVALID_VALUE, and other keys still replicate', () => {
  const { nodes, a, b } = two()
  const results = a.update(Pages, (map) => map.put('front', 'x'.repeat(600_000)))
  a.put('apple', 1)
  nodes.deliver()

  expect(results).toEqual([
    {
      type: 'CallbackFailed',
      cause: expect.objectContaining({ code: 'INVALID_VALUE' }) as unknown,
    },
  ])
  expect(b.prices()).toEqual({ apple: 1 })
})

it('valueBytesMax limits local updates of maps and sets, but not the values merged from other nodes', () => {
  const { nodes, a, b } = two({ valueBytesMax: 900_000 })
  const [strict] = new Nodes('c', { valueBytesMax: 2_000 }).all as [Node]
  const refused = [
    {
      type: 'CallbackFailed',
      cause: expect.objectContaining({ code: 'INVALID_VALUE' }) as unknown,
    },
  ]
  const text = 'x'.repeat(890_000)
  expect(a.update(Pages, (map) => map.put('front', text))).toEqual([{ type: 'Success' }])
  nodes.deliver()
  expect(b.replicator.table.find('pages')?.value?.toJSON()).toEqual({ front: text })
  expect(a.update(Pages, (map) => map.put('back', 'x'.repeat(900_000)))).toEqual(refused)

  const long = { text: 'x'.repeat(2_000) }
  expect(strict.update(Documents, (map) => map.put('front', long))).toEqual(refused)
  expect(strict.update(Grown, (set) => set.add(long))).toEqual(refused)
  expect(strict.update(Tags, (set) => set.add(long))).toEqual(refused)
  expect(strict.update(Tags, (set) => set.add({ text: 'x' }))).toEqual([{ type: 'Success' }])
  const state = a.replicator.table.find('pages')?.value
  expect(strict.replicator.table.merge('pages', 'LWWMap', encodeState(state as Crdt), 0)).toBe(
    'Changed',
  )
})

it('the second of two writes from one replica in the same millisecond wins on both nodes', () => {
  const { nodes, a, b } = two()
  a.put('apple', 1)
  nodes.deliver()
  a.put('apple', 3)
  a.put('apple', 2)
  nodes.deliver()

  expect([a.prices(), b.prices()]).toEqual([{ apple: 2 }, { apple: 2 }])
  expect(nodes.areEqual()).toBe(true)
})
