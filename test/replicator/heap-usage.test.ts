import { type Crdt, GSet, type Replica } from '@troupe/crdt'
import {
  GSetKey,
  type Key,
  keyOf,
  writeLocal,
  LWWMapKey,
  LWWRegisterKey,
  MVRegisterKey,
  ORSetKey,
  PNCounterMapKey,
} from '@troupe/replicator'
import { CapturedLogs } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'
import { DurableKeys } from '../../packages/replicator/src/durable/durable-keys.ts'
import type { Environment } from '../../packages/replicator/src/environment.ts'
import { heapUsageOf, HeapMonitor } from '../../packages/replicator/src/driver/heap-usage.ts'
import { metricsOf } from '../../packages/replicator/src/metrics.ts'
import { Node } from './machines.ts'

const recorded: number[] = []
const TEXT = 'x'.repeat(10_000)

it('heapUsageOf groups many small keys by prefix, and estimates the size of one large map among them', () => {
  const node = new Node('a')
  for (let i = 0; i < 2_000; i++) {
    node.update(LWWRegisterKey.create<number>(`session-${i}`), (user) => user.set(i))
    if (i >= 1_000)
      node.update(LWWMapKey.create<string, string>('pages'), (map) => map.put(`${i}`, TEXT))
  }
  const { groups } = heapUsageOf(node.replicator.table)

  expect([...groups.keys()]).toEqual(['session-*', 'pages'])
  expect((groups.get('pages') ?? 0) / 10_000_000).toBeCloseTo(1, 1)
})

it('HeapMonitor warns once when replicated data reaches about a quarter of the heap, and names the largest key group', () => {
  const node = new Node('a')
  const logs = new CapturedLogs()
  const watch = new HeapMonitor(
    { log: logs.logger } as Environment,
    node.replicator.table,
    10_000_000,
  )
  const warnings = () =>
    logs.withPhrase(
      'replicated data takes much of the heap on every node. Delete keys, set expireAfterMs or keysMax, or raise the heap limit',
    )
  let keys = 0
  while (warnings().length === 0 && keys < 1_000) {
    node.update(LWWRegisterKey.create<string>(`page:${keys++}`), (page) => page.set(TEXT))
    watch.entryChanged()
  }
  watch.entryChanged()
  watch.check()

  expect(keys).toBeGreaterThan(200)
  expect(keys).toBeLessThan(330)
  expect(warnings()).toMatchObject([
    { fields: { keys, largest: { 'page:*': expect.any(Number) } } },
  ])
})

it.each<[string, unknown]>([
  ['returns a list', () => [12, 40]],
  ['throws', () => JSON.parse('{') as unknown],
  ['records a value', (ms: number) => recorded.push(ms)],
  ['is a field', 7],
])(
  "heapUsageOf estimates a custom CRDT's size without using the CRDT's own unrelated `sample` member (which %s)",
  (_, sample) => {
    const node = new Node('a')
    const create = (replica: Replica) =>
      Object.defineProperty(GSet.create<number>(replica), 'sample', { value: sample })
    node.update(keyOf('latencies', { typeName: 'Latencies', create }), (set) => set.add(12))

    expect(heapUsageOf(node.replicator.table).bytes).toBeGreaterThan(500)
    expect(recorded).toEqual([])
  },
)

it('the HeapMonitor warning names tombstones as the cause and suggests remedies when a map holds mostly tombstones', () => {
  const node = new Node('a')
  const logs = new CapturedLogs()
  const watch = new HeapMonitor(
    { log: logs.logger } as Environment,
    node.replicator.table,
    4_000_000,
  )
  node.update(LWWMapKey.create<string, number>('carts'), (map) => {
    for (let i = 0; i < 10_000; i++) map.remove(`cart-${i}`)
    map.put('open', 1)
  })
  watch.entryChanged()
  watch.check()

  expect(metricsOf(node.replicator)).toMatchObject({ entries: 1, tombstones: 10_000 })
  expect(
    logs.withPhrase(
      'replicated data takes much of the heap on every node. Delete keys, set expireAfterMs or keysMax, or raise the heap limit',
    ),
  ).toMatchObject([
    {
      fields: {
        largest: { carts: expect.any(Number) },
        cause: expect.stringMatching(/tombstones.*ORMap.*tombstoneMs/),
      },
    },
  ])
})

it('heapUsageOf counts the names of objects that are keyed by id, but not the fields that records share', () => {
  const bytesPerProperty = (nameOf: (entry: number, place: number) => string, length: number) => {
    const node = new Node('a')
    node.update(LWWMapKey.create<string, object>('map'), (map) => {
      for (let i = 0; i < 500; i++)
        map.put(`${i}`, Object.fromEntries(Array.from({ length }, (_, j) => [nameOf(i, j), j])))
    })
    return heapUsageOf(node.replicator.table).bytes / 500 / length
  }

  expect(bytesPerProperty((i, j) => `user-${i}-${j}`, 30)).toBeGreaterThan(90)
  expect(bytesPerProperty((_, j) => `field${j}`, 40)).toBeLessThan(30)
})

describe('HeapMonitor, on a heap of 4 MB that is in use', () => {
  const Pages = LWWMapKey.create<string, string>('pages')
  const Views = PNCounterMapKey.create<string>('views')
  const Tags = ORSetKey.create<string>('tags')
  const Seen = GSetKey.create<string>('seen')
  const Motto = LWWRegisterKey.create<string>('motto')
  const Draft = MVRegisterKey.create<string>('draft')

  function fixture() {
    const { replicator } = new Node('a')
    const { table, parts } = replicator
    const monitor = new HeapMonitor(parts.env, table, 4_000_000, () => 3_000_000)
    table.admit = (...args) => monitor.admit(...args)
    /** Updates the key, checks the heap, and returns the code of the update's error, if any. */
    function update<T extends Crdt, View>(key: Key<T, View>, modify: (value: T) => unknown) {
      const failure = replicator.update(key, modify, writeLocal, () => {})
      monitor.entryChanged()
      monitor.check()
      return (failure as { cause?: { code: string } } | undefined)?.cause?.code
    }
    return { update, monitor }
  }

  it('refuses only growth once the data takes half of it, until there is room again', () => {
    const { update, monitor } = fixture()
    const writeEachType = (text: string) => [
      update(Views, (views) => views.increment(text)),
      update(Tags, (tags) => tags.add(text)),
      update(Seen, (seen) => seen.add(text)),
      update(Motto, (motto) => motto.set(text)),
      update(Draft, (draft) => draft.set(text)),
      update(Pages, (pages) => pages.put('home', text)),
    ]
    writeEachType('a')
    let count = 0
    while (count < 400 && !update(Pages, (pages) => pages.put(`${count}`, TEXT))) count++

    expect(count).toSatisfy((n: number) => n > 170 && n < 240)
    expect(new Set(writeEachType('longer'.repeat(30)))).toEqual(new Set(['TOO_MANY_KEYS']))
    expect(new Set(writeEachType('a'))).toEqual(new Set([undefined]))
    expect(() => monitor.admit('new key')).toThrow('half of the heap')
    expect(() => monitor.admit('sharding|cart')).not.toThrow()
    update(Pages, (pages) => [...pages.keys()].slice(0, 100).forEach((key) => pages.remove(key)))
    expect(new Set(writeEachType('longer'.repeat(30)))).toEqual(new Set([undefined]))
  })

  it('refuses no update after its first change, and lets a small value replace another', () => {
    const { update } = fixture()
    update(Motto, (motto) => motto.set('on'))
    update(Tags, (tags) => tags.add('todo'))
    for (let i = 0; i < 400 && !update(Pages, (pages) => pages.put(`${i}`, TEXT)); i++);

    expect([
      update(Tags, (tags) => tags.add('new')),
      update(Tags, (tags) => (tags.remove('todo'), tags.add('done'))),
      update(Pages, (pages) => (pages.remove('1'), pages.put('moved', TEXT))),
      update(Motto, (motto) => motto.set('off')),
    ]).toEqual(['TOO_MANY_KEYS', undefined, undefined, undefined])
  })

  it('is not misled by a large entry that is the newest of a map', () => {
    const { update } = fixture()
    update(Pages, (pages) => {
      for (let i = 0; i < 2_000; i++) pages.put(`${i}`, 'small')
      pages.put('large', TEXT)
    })

    expect(update(Pages, (pages) => pages.put('next', 'small'))).toBeUndefined()
  })
})

it.each([
  [2 ** 30, 1_000],
  [2 ** 20, 300],
])(
  'durable keys keep only as many records as a start can load, on a heap of %i bytes',
  async (heapBytes, expected) => {
    const node = new Node('a')
    const { table, parts } = node.replicator
    const records = new Set<number>()
    const store = {
      load: async () => new Map(),
      async write(changes: ReadonlyMap<number, Uint8Array | undefined>) {
        for (const [id, record] of changes) records[record ? 'add' : 'delete'](id)
      },
      async close() {},
    }
    const durable = new DurableKeys(parts.env, table, { keys: ['cart-*'], store }, heapBytes)
    for (let round = 0; round < 10; round++)
      for (let i = 0; i < 100; i++) {
        node.update(LWWRegisterKey.create<number>(`cart-${i}`), (cart) => cart.set(round))
        durable.entryChanged(table.find(`cart-${i}`)!)
        durable.flush()
        await Promise.resolve()
      }

    expect(records.size).toBeLessThanOrEqual(expected + 1)
    expect(records.size).toBeGreaterThanOrEqual(expected / 3)
  },
)
