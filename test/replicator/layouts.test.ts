import { inspect } from 'node:util'
import { formatDigest, HybridClock, LWWMap } from '@troupe/crdt'
import { decode, encode } from '@troupe/crdt/wire'
import { LayoutReader, LayoutWriter } from '@troupe/crdt/spi'
import { Derive, LWWMapKey, ORSetKey, readAll, writeAll } from '@troupe/replicator'
import { expect, it } from 'vitest'
import { decodeRecord, encodeRecord } from '../../packages/replicator/src/durable/durable-record.ts'
import { replicatorProtocol } from '../../packages/replicator/src/wire/protocol.ts'
import { areEqual, dataOf, replicatedCluster } from './fixture.ts'
import { Node } from './machines.ts'

const sample = () => ({ z: Buffer.from('hi'), gone: undefined, a: new Set([2, 1]) })
const canonical = { a: new Set([1, 2]), z: Uint8Array.of(104, 105) }
const mapOf = (id: string) =>
  LWWMap.create<string, unknown>(new HybridClock(id, { wallMs: () => 1 }))
const Values = LWWMapKey.create<string, unknown>('values')
/** The sample's delta without a layout, and its digest. */
const RELEASED = {
  delta: '0001016d064c57574d61700019010001610200016b0d020161017a0f02030103020802686900',
  digest: '974cf2d0dc9de035',
}

function written() {
  const map = mapOf('a')
  const writer = new LayoutWriter()
  map.put('k', sample())
  map.writeState(writer)
  return { map, state: writer.finish(), layout: writer.layout() }
}

it('a delta without a layout, and the digest of its map, keep their recorded bytes', () => {
  const { map, state } = written()
  const codec = replicatorProtocol.codec(undefined as never)
  const delta = {
    type: 'Delta',
    number: 1,
    name: 'm',
    valueType: 'LWWMap',
    pieces: 0,
    state,
  } as const
  const released = new Uint8Array(Buffer.from(RELEASED.delta, 'hex'))

  expect(encode(codec, delta)).toEqual(released)
  expect(decode(codec, released)).toEqual(delta)
  expect(formatDigest(map.digest)).toBe(RELEASED.digest)
})

it.each([
  ['a Buffer from a record of release 0.1.0', undefined, Buffer.from('hi')],
  ["a Uint8Array if the record's layout metadata lists no Buffer", new Uint8Array(), canonical.z],
])(
  'a binary value in a stored record is decoded with the right class: %s',
  (_, layout, expected) => {
    const record = {
      type: 'State',
      isWhole: true,
      name: 'm',
      valueType: 'LWWMap',
      state: written().state,
      layout,
    } as const
    const stored = decodeRecord(Buffer.from(encodeRecord(record))) as typeof record
    const copy = mapOf('b')
    copy.merge(new LayoutReader(stored.state, stored.layout))

    expect(inspect(copy.get('k'))).toBe(inspect({ ...canonical, z: expected }))
  },
)

it("corrupted layout metadata (a value's property order and classes) is either rejected as MALFORMED or leaves the content unchanged", () => {
  const { state, layout } = written()
  for (let i = 0; i < layout.length * 128; i += 3) {
    const [copy, writer] = [mapOf('b'), new LayoutWriter()]
    try {
      copy.merge(new LayoutReader(state, layout.with(i >> 7, i & 127)))
    } catch (error) {
      expect(error).toMatchObject({ code: 'MALFORMED' })
      continue
    }
    copy.writeState(writer)
    expect(writer.finish()).toEqual(state)
  }
})

it('a cluster converges without anti-entropy repairs on values whose layouts travel in deltas that are cut into pieces', async () => {
  await using cluster = await replicatedCluster({
    replicator: { messageBytesMax: 1_024 },
  })
  // Several deltas, of which the later ones are cut into pieces.
  const padded = (value: object) =>
    Array.from({ length: 30 }, (_, i) => ['x'.repeat(100 * i), value])
  const put = (map: LWWMap<string, unknown>) =>
    padded(sample()).forEach((each, i) => map.put(String(i), each))
  await cluster.run(
    dataOf(cluster.nodes[0]).update(Values, put, { consistency: writeAll({ timeoutMs: 5_000 }) }),
  )
  await cluster.clock.advance('30s')

  expect(
    cluster.nodes.map((node) =>
      inspect([...(dataOf(node).read(Values)?.values() ?? [])], { depth: 5 }),
    ),
  ).toEqual([sample(), sample(), sample()].map((value) => inspect(padded(value), { depth: 5 })))
  expect(areEqual(cluster)).toBe(true)
  expect(cluster.nodes.map((node) => dataOf(node).metrics.repairs)).toEqual([0, 0, 0])
})

it('a value fetched by a quorum read keeps its property order, Buffers and undefined properties', async () => {
  await using cluster = await replicatedCluster({ replicator: { areNeighbours: () => false } })
  const [a, b] = cluster.nodes
  await cluster.run(dataOf(a).update(Values, (map) => map.put('k', sample())))
  await cluster.run(dataOf(b).get(Values, { consistency: readAll({ timeoutMs: 5_000 }) }))

  expect(inspect(dataOf(b).read(Values)?.get('k'))).toBe(inspect(sample()))
})

/** A few bytes of state, and about `bytes` bytes of layout. */
const sparse = (id: number, bytes: number) => ({ id, [String(id).padEnd(bytes, 'x')]: undefined })
const toAll = { consistency: writeAll({ timeoutMs: 5_000 }) }

it(
  'map values keep their undefined properties on another node even if the metadata that records them is too large for one delta',
  { tags: 'long' },
  async () => {
    await using cluster = await replicatedCluster()
    const [a, b] = cluster.nodes
    const put = (map: LWWMap<string, unknown>) => {
      for (let id = 0; id < 1_500; id++) map.put(String(id), sparse(id, 1_500))
    }
    await cluster.run(dataOf(a).update(Values, put, toAll))

    const values = [...(dataOf(b).read(Values)?.values() ?? [])]
    expect(values.filter((each) => Object.keys(each as object).length === 2).length).toBe(1_500)
  },
)

it("a quorum read succeeds even if the value plus its layout metadata (property order and classes) exceeds the connection's send queue", async () => {
  await using cluster = await replicatedCluster({
    replicator: { areNeighbours: () => false, gossipIntervalMs: 600_000 },
  })
  const [a, b] = cluster.nodes
  const entry = (id: number) => ({ ...sparse(id, 20_000), text: 'x'.repeat(10_000) })
  const put = (map: LWWMap<string, unknown>) => {
    for (let id = 0; id < 150; id++) map.put(String(id), entry(id))
  }
  await cluster.run(dataOf(a).update(Values, put))
  const reply = await cluster.run(
    dataOf(b).get(Values, { consistency: readAll({ timeoutMs: 5_000 }) }),
  )

  expect(reply.type).toBe('GetSuccess')
  expect(dataOf(b).read(Values)?.get('149')).toStrictEqual(entry(149))
})

it("a durable key's stored records are compacted even if their size is mostly layout metadata, such as names of undefined properties", async () => {
  const records = new Map<number, Uint8Array | undefined>()
  const store = {
    load: async () => new Map(),
    write: async (changes: ReadonlyMap<number, Uint8Array | undefined>) =>
      changes.forEach((bytes, id) => records.set(id, bytes)),
    close: async () => {},
  }
  const node = new Node('a', { durable: { keys: ['*'], store } })
  await node.replicator.startup.load()
  for (let id = 0; id < 100; id++) {
    node.update(Values, (map) => map.put('k', sparse(id, 10_000)))
    node.flush()
    await Promise.resolve()
  }

  const stored = [...records.values()].reduce((sum, bytes) => sum + (bytes?.length ?? 0), 0)
  expect(stored).toBeGreaterThan(10_000)
  expect(stored).toBeLessThan(50_000)
})

it('Derive.fold returns the current result when add mutates its accumulator in place', () => {
  const node = new Node('a')
  const Words = ORSetKey.create<string>('words')
  const Lengths = Derive.fold(Words, {
    initial: new Map<string, number>(),
    add: (lengths, word) => lengths.set(word, word.length),
  })
  node.update(Words, (set) => set.add('pear'))

  expect(node.replicator.entryOf(Lengths)?.value?.toJSON()).toEqual(new Map([['pear', 4]]))
})
