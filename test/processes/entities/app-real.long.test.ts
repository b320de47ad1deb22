import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { defineApp, entity, start } from 'troupe'
import type { Observer } from 'troupe/actor'
import { testApp } from 'troupe/test'
import { expect, it, onTestFinished, vi } from 'vitest'

const counter = entity('counter', {
  state: 0,
  methods: {
    add: (self) => ++self.state,
    download: async (_, url: string) => (await fetch(url)).text(),
    schedule: (self, ms: number) => self.remind('reset', ms),
  },
  tags: (count) => (count < 0 ? ['reset'] : []),
  reminders: { reset: (self) => (self.state = -1) },
})
const app = defineApp({ name: 'counters', entities: { counter }, durableKeys: ['views'] })
const ignore = () => {}
const logger = {
  trace: ignore,
  debug: ignore,
  info: ignore,
  warn: ignore,
  error: ignore,
  child: () => logger,
}

function folder() {
  const path = mkdtempSync(join(tmpdir(), 'troupe-app-'))
  onTestFinished(() => rmSync(path, { recursive: true }))
  return path
}

it('testApp with real: true keeps entity state through a partition, a crash and a restart', async () => {
  await using server = createServer((_, response) => response.end('hello')).listen(0, '127.0.0.1')
  await once(server, 'listening')
  await using t = await testApp(app, { real: true, store: folder() })
  expect(
    await t.client
      .counter('a')
      .download(`http://127.0.0.1:${(server.address() as AddressInfo).port}`),
  ).toBe('hello')
  const round = async () =>
    new Set(
      await Promise.all(Array.from({ length: 20 }, (_, id) => t.client.counter(`${id}`).add())),
    )
  expect(await round()).toEqual(new Set([1]))
  const { uid } = t.nodes[2].system
  t.network.partition(['c'])
  expect(await round()).toEqual(new Set([2]))
  t.network.heal()
  await expect
    .poll(() => t.nodes[2].system.uid !== uid && t.nodes[2].cluster.selfMember?.status, {
      timeout: 60_000,
    })
    .toBe('Up')
  t.nodes[0].crash()
  expect(await round()).toEqual(new Set([3]))
  await t.client.counter('a').schedule(3_600_000)
  await t.restart()
  expect(await round()).toEqual(new Set([4]))
  await t.clock.advance('1h')
  expect(await t.client.counter('a').add()).toBe(0)
})

it('a node with a folder store keeps entity state and reminders across a restart', async () => {
  const store = folder()
  const first = await start(app, { store, logger })
  await first.client.counter('a').add()
  await first.client.counter('b').schedule(1_000)
  await first.stop()
  await expect(first.client.counter('a').add()).rejects.toMatchObject({ code: 'NODE_STOPPED' })
  await using second = await start(app, { store, logger })
  expect(await second.client.counter('a').add()).toBe(2)
  const reset = () => second.client.counter.list({ tag: 'reset' })[Symbol.asyncIterator]().next()
  await expect.poll(reset, { timeout: 30_000 }).toMatchObject({ value: 'b' })
})

it('start() rejects a mistyped store URL without revealing its password', async () => {
  await expect(start(app, { store: 'postgress://me:secret@127.0.0.1/shop' })).rejects.toMatchObject(
    { code: 'INVALID_SETTING', message: expect.not.stringContaining('secret') },
  )
})

it('self.send messages and reminders run in the trace of the call that created them', async () => {
  const current = new AsyncLocalStorage<unknown>()
  const spans: unknown[] = []
  const observer: Observer = {
    told: () => current.getStore(),
    handling(message, _recipient, carried, handle) {
      const { type } = message as { type?: string }
      if (type?.startsWith('counter.')) spans.push([type, carried])
      return current.run(carried, handle)
    },
  }
  const sender = entity('sender', {
    state: 0,
    methods: { post: (self) => self.send(counter, 'a').add() },
  })
  const traced = defineApp({ name: 'traced', entities: { counter, sender } })
  const options = { store: folder(), observer, logger }
  {
    await using node = await start(traced, options)
    await Promise.all(
      ['a', 'b'].map((id) => current.run({ id }, () => node.client.sender('a').post())),
    )
    await vi.waitUntil(() => spans.length === 2, 30_000)
    await current.run({ id: 'c' }, () => node.client.counter('a').schedule(1_500))
  }
  await using _ = await start(traced, options)
  await vi.waitUntil(() => spans.length === 3, 30_000)
  expect(spans).toEqual([
    ['counter.add', { id: 'a' }],
    ['counter.add', { id: 'b' }],
    ['counter.reset', { id: 'c' }],
  ])
})
