import { GCounterKey, type ReplicatorSettings } from '@troupe/replicator'
import { expect, it } from 'vitest'
import { areEqual, dataOf, replicatedCluster } from './fixture.ts'

const Visit = GCounterKey.create('visit-1')
const Total = GCounterKey.create('total')
const replicator: Partial<ReplicatorSettings> = { expireAfterMs: { 'visit-*': 120_000 } }

it('an unused key expires on all nodes, and can be created again immediately', async () => {
  await using cluster = await replicatedCluster({ replicator })
  const [a, b, c] = cluster.nodes
  const count = (key: typeof Visit) =>
    cluster.run(dataOf(b).update(key, (counter) => counter.increment()))
  await count(Visit)
  await count(Total)
  const gone: string[] = []
  dataOf(c).subscribe(Visit, () => {}, { onDeleted: (name) => gone.push(name) })
  await cluster.clock.advance('110s')
  expect(dataOf(a).read(Visit)?.value).toBe(1)
  await cluster.clock.advance('160s')

  for (const node of cluster.nodes) expect([...dataOf(node).keys()]).toEqual(['total'])
  expect(gone).toEqual(['visit-1'])
  expect(await count(Visit)).toMatchObject({ type: 'UpdateSuccess' })
  await cluster.clock.advance('10s')
  for (const node of cluster.nodes) expect(dataOf(node).read(Visit)?.value).toBe(1)
})

it(
  'a key does not expire while one node keeps reading it, and expires on time afterward even if another node restarts',
  { tags: 'long' },
  async () => {
    await using cluster = await replicatedCluster({ replicator })
    const [a, b, c] = cluster.nodes
    await cluster.run(dataOf(a).update(Visit, (counter) => counter.increment()))
    for (let i = 0; i < 6; i++) {
      await cluster.clock.advance('60s')
      expect(dataOf(b).read(Visit)?.value).toBe(1)
    }
    await c.restart()
    await cluster.clock.until(() => dataOf(c).isComplete)
    expect(dataOf(c).metrics.keys).toBe(1)
    expect(dataOf(a).metrics.keys).toBe(1)
    // That c is new does not make the key any younger.
    await cluster.clock.advance('145s')

    for (const node of cluster.nodes) expect(dataOf(node).metrics.keys).toBe(0)
    expect(areEqual(cluster)).toBe(true)
  },
)
