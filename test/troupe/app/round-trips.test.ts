import { defineApp, entity } from 'troupe'
import { testApp } from 'troupe/test'
import { expect, it, vi } from 'vitest'
import { formatCallId } from '../../../packages/troupe/src/client/call-ids.ts'
import type { RunningNode } from '../../../packages/troupe/src/node/running-node.ts'
import { range, watchedStore } from './watched-store.ts'

const counter = entity('counter', {
  state: 0,
  methods: { add: (self) => `${++self.state}`.padEnd(500) },
})

it('a warmed-up entity with 1,600 stored idempotency keys handles a call with a new key in one write and no row read', async () => {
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

it("an entity writes no separate row for a client call's receipt, and keeps it in a client session at shutdown", async () => {
  const { store, contentOf } = watchedStore()
  let node!: RunningNode
  const app = defineApp({
    name: 'shop',
    entities: { counter },
    setup: (started) => void (node = started as never),
  })
  await using t = await testApp(app, { nodes: 1, store })
  const attempt = {
    callId: formatCallId({ session: 'a'.repeat(32), sequence: 1, floor: 1 }),
    isRetry: false,
  }
  await Promise.all([
    node.call({ type: 'counter', id: 'a', method: 'add', args: [], attempt }),
    t.clock.advance('1s'),
  ])
  expect(await contentOf('counter|a')).toMatchObject({ revision: 1, others: 0 })

  await Promise.all([node.system.terminate(), t.clock.advance('1m')])
  const { text } = await contentOf('counter|a')
  expect(text).toContain(`"clients":{"sessions":[["${'a'.repeat(32)}"`)
  expect(text).not.toContain(attempt.callId)
})
