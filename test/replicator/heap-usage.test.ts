import { GSet, type Replica } from '@troupe/crdt'
import { keyOf, LWWMapKey, LWWRegisterKey } from '@troupe/replicator'
import { CapturedLogs } from '@troupe/testkit'
import { expect, it } from 'vitest'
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
