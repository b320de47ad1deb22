import { defineApp, entity } from 'troupe'
import { testApp } from 'troupe/test'
import { expect, it, vi } from 'vitest'
import { range, watchedStore } from './watched-store.ts'

const counter = entity('counter', {
  state: 0,
  methods: { add: (self) => `${++self.state}`.padEnd(500) },
})

it('takes one store round trip for a new call on a busy entity, also soon after a restart', async () => {
  const { store, counts } = watchedStore()
  const reads = vi.spyOn(store.rows!, 'get')
  await using t = await testApp(defineApp({ name: 'shop', entities: { counter } }), {
    nodes: 1,
    store,
  })
  const add = async (key: number) =>
    Number(await t.client.counter('a', { idempotencyKey: `${key}` }).add())
  const first = await Promise.all(range(1_600).map(add))
  await t.restart()
  for (const i of range(20)) await add(2_000 + i)
  expect(reads).toHaveBeenCalled()

  reads.mockClear()
  const writesBefore = counts.writes
  for (const i of range(20)) await add(3_000 + i)
  expect([reads.mock.calls.length, counts.writes - writesBefore]).toEqual([0, 20])
  expect(await Promise.all(range(1_600).map(add))).toEqual(first)
})
