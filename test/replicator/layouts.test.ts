import { inspect } from 'node:util'
import { formatDigest, HybridClock, LWWMap } from '@troupe/crdt'
import { decode, encode, LayoutReader, LayoutWriter } from '@troupe/crdt/wire'
import { LWWMapKey, readAll, writeAll } from '@troupe/replicator'
import { expect, it } from 'vitest'
import { decodeRecord, encodeRecord } from '../../packages/replicator/src/durable/durable-record.ts'
import { replicatorProtocol } from '../../packages/replicator/src/protocol.ts'
import { areEqual, dataOf, replicatedCluster } from './fixture.ts'

const sample = () => ({ z: Buffer.from('hi'), gone: undefined, a: new Set([2, 1]) })
const canonical = { a: new Set([1, 2]), z: Uint8Array.of(104, 105) }
const mapOf = (id: string) =>
  LWWMap.create<string, unknown>(new HybridClock(id, { wallMs: () => 1 }))
const Values = LWWMapKey.create<string, unknown>('values')
/** Recorded from release 0.1.0 for the sample. */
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

it('sends release 0.1.0 the bytes that it writes itself, and has its digest', () => {
  const { map, state, layout } = written()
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

  expect(replicatorProtocol.fallback?.rewrite(encode(codec, { ...delta, layout }))).toEqual(
    released,
  )
  expect(decode(codec, released)).toEqual(delta)
  expect(formatDigest(map.digest)).toBe(RELEASED.digest)
})

it.each([
  ['Buffers, as release 0.1.0 did, from its records', undefined, Buffer.from('hi')],
  ['Uint8Arrays from a record whose layout names no Buffer', new Uint8Array(), canonical.z],
])('reads %s', (_, layout, expected) => {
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
})

it('never lets a damaged layout change the content', () => {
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

it('converges without repairs beside a node that takes no layouts', async () => {
  await using cluster = await replicatedCluster({
    settings: ({ name }) =>
      name === 'c' ? { disabledFeatures: ['FrameMac', 'ValueLayouts'] } : {},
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
  ).toEqual([sample(), sample(), canonical].map((value) => inspect(padded(value), { depth: 5 })))
  expect(areEqual(cluster)).toBe(true)
  expect(cluster.nodes.map((node) => dataOf(node).metrics.repairs)).toEqual([0, 0, 0])
})

it('keeps the layout of a value that a quorum read fetches', async () => {
  await using cluster = await replicatedCluster({ replicator: { areNeighbours: () => false } })
  const [a, b] = cluster.nodes
  await cluster.run(dataOf(a).update(Values, (map) => map.put('k', sample())))
  await cluster.run(dataOf(b).get(Values, { consistency: readAll({ timeoutMs: 5_000 }) }))

  expect(inspect(dataOf(b).read(Values)?.get('k'))).toBe(inspect(sample()))
})
