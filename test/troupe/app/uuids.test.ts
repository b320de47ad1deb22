import { defineApp, entity, type Self } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import { testApp } from 'troupe/test'
import { assert, describe, expect, it } from 'vitest'
import type { RunningNode } from '../../../packages/troupe/src/node/running-node.ts'
import { USE_PERIOD_MS } from '../../../packages/troupe/src/record/protocol.ts'
import { complaints, sleep } from './watched-store.ts'

async function start(options: { nodes: 1 | 3; identity?: string }) {
  const runs: string[][] = []
  const hooks = { afterFirstRun() {} }
  const draw = async (self: Self<number>) => {
    if (runs.push([self.uuid(), self.uuid()]) === 1) hooks.afterFirstRun()
    await sleep(10)
    self.state++
  }
  const list = entity('list', {
    state: 0,
    methods: {
      draw,
      drawOther: draw,
      nested: (self): Promise<void> => self.call(list, 'a').draw(),
      send: (self): void => self.send(list, 'a').draw(),
      remind: (self) => self.remind('draw', 0, { every: '1h' }),
      begin: (self, name: 'commits' | 'calls') => self.start(name),
    },
    access: { draw: () => true },
    reminders: { draw },
    tasks: {
      commits: { run: async (task) => void (await task.commit(draw), await task.commit(draw)) },
      calls: {
        run: (task): Promise<void> => task.call(list, 'a', { idempotencyKey: task.taskId }).draw(),
      },
    },
  })
  const store = Object.assign(memoryStore(), { identity: options.identity })
  let node!: RunningNode
  const app = defineApp({
    name: 'lists',
    entities: { list },
    setup: (each) => void (node = each as never),
  })
  const { logger } = complaints()
  const t = await testApp(app, { nodes: options.nodes, store, logger, strict: false, seed: 1 })
  return Object.assign(t, { runs, hooks, running: node })
}

type Started = Awaited<ReturnType<typeof start>>

const WAYS: Record<string, (t: Started) => Promise<unknown>> = {
  call: (t) => t.client.list('a').draw(),
  'keyed call': (t) => t.client.list('a', { idempotencyKey: 'k' }).draw(),
  "user's call": (t) => t.client.list('a', { as: { id: 'ann' } }).draw(),
  'nested call': (t) => t.client.list('b', { idempotencyKey: 'k' }).nested(),
  send: (t) => t.client.list('b').send(),
  reminder: (t) => t.client.list('a').remind(),
  "task's keyed call": (t) => t.client.list('b').begin('calls'),
}

describe('self.uuid()', () => {
  it.each(Object.keys(WAYS))(
    'is the same when a %s is retried after a crash',
    { tags: 'long' },
    async (way) => {
      await using t = await start({ nodes: 3 })
      const owner = (await t.inspect('list', 'a')).node
      t.hooks.afterFirstRun = () => void t.nodes.find(({ name }) => name === owner)?.crash()

      await WAYS[way]!(t)
      await t.clock.advance('1m')

      expect(t.runs).toEqual([t.runs[0], t.runs[0]])
    },
  )

  it(
    'is new in each run that commits, also when a key or the call id of a user is used again a day later',
    { tags: 'long' },
    async () => {
      await using t = await start({ nodes: 1 })
      const attempt = { callId: 'chosen-by-the-user', isRetry: false }
      const call = { type: 'list', id: 'a', method: 'draw', args: [], attempt }
      for (const _ of [1, 2]) {
        await t.run(t.running.call({ ...call, options: { as: { id: 'eve' } } }))
        await t.client.list('a').begin('commits')
        for (const way of Object.values(WAYS)) await way(t)
        await t.clock.advance('1460m')
      }

      const ids = t.runs.flat()
      expect(new Set(ids).size).toBe(2 * (2 * 9 + 48 + 2))
      expect(ids).toHaveLength(new Set(ids).size)
      for (const id of ids)
        expect(id).toMatch(/^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-/)
    },
  )

  it.each(['keyed call', 'nested call'])(
    'is the same when a failed %s is repeated in the next period, and new when its key is used again',
    { tags: 'long' },
    async (way) => {
      await using t = await start({ nodes: 1 })
      t.hooks.afterFirstRun = () => assert.fail('the provider is down')
      const draw = WAYS[way]!
      await t.clock.advance(2 * USE_PERIOD_MS - (t.clock.now() % USE_PERIOD_MS) - 600_000)

      await expect(draw(t)).rejects.toThrow('is down')
      await t.clock.advance('1h')
      await t.restart()
      await draw(t)
      await t.clock.advance('1460m')
      await draw(t)

      expect(t.runs[1]).toEqual(t.runs[0])
      expect(new Set(t.runs.flat()).size).toBe(4)
    },
  )

  it('is the same when a keyed call runs again after a failure', async () => {
    await using t = await start({ nodes: 1 })
    t.hooks.afterFirstRun = () => assert.fail('the provider is down')
    const draw = WAYS['keyed call']!

    await draw(t).catch(() => draw(t))

    expect(t.runs).toEqual([t.runs[0], t.runs[0]])
  })

  it('is new when the key of a failed call is used for another method', async () => {
    await using t = await start({ nodes: 1 })
    t.hooks.afterFirstRun = () => assert.fail('the provider is down')
    const list = t.client.list('a', { idempotencyKey: 'k' })

    await list.draw().catch(() => list.drawOther())

    expect(new Set(t.runs.flat()).size).toBe(4)
  })

  it('does not follow from what the caller has sent', async () => {
    const drawn = []
    for (const identity of ['one', 'two']) {
      await using t = await start({ nodes: 1, identity })
      await t.client.list('a', { idempotencyKey: 'k' }).draw()
      drawn.push(t.runs[0])
    }

    expect(drawn[0]).not.toEqual(drawn[1])
  })
})
