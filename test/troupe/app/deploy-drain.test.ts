import { defineApp, entity } from 'troupe'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'

it('t.deploy keeps a node serving for 5 s after its shutdown has begun', async () => {
  const order = entity('order', {
    state: {},
    deps: {} as { pool: { isOpen: boolean } },
    methods: { hasPool: ({ deps }) => deps.pool.isOpen },
  })
  const app = defineApp({
    name: 'shop',
    entities: { order },
    deps: {
      pool({ system }) {
        const pool = { isOpen: true }
        const close = () => void (pool.isOpen = false)
        system.coordinatedShutdown.addTask('before-service-unbind', 'close the pool', close)
        return pool
      },
    },
  })
  await using t = await testApp(app, { nodes: 1 })
  const { system } = t.nodes[0]

  const deployed = t.deploy(app)
  await t.clock.advance(4_900)

  expect(system.coordinatedShutdown.phase).toBe('service-unbind')
  expect(await t.client.order('1').hasPool()).toBe(false)
  await deployed
  expect(await t.client.order('1').hasPool()).toBe(true)
})

it('t.deploy refuses new requests after the drain, finishes an open one, and cuts off an endless one', async () => {
  const app = defineApp({
    name: 'shop',
    http:
      () =>
      ({ url }, response) => {
        if (url === '/slow') setTimeout(() => response.end('done'), 7_000)
      },
  })
  await using t = await testApp(app, { nodes: 1 })
  const slow = t.fetch('/slow').then((response) => response.text())
  const endless = t.fetch('/endless').catch(() => 'cut off')

  const deployed = t.deploy(app)
  await t.clock.advance('6s')

  await expect(t.fetch('/slow')).rejects.toMatchObject({ code: 'NODE_STOPPED' })
  expect(await Promise.all([slow, endless])).toEqual(['done', 'cut off'])
  await deployed
})

it('t.deploy does not wait for a response that is complete, but that the test has not read', async () => {
  const app = defineApp({ name: 'shop', http: () => (_, response) => response.end('done') })
  await using t = await testApp(app, { nodes: 1 })
  const response = await t.fetch('/')
  const { coordinatedShutdown } = t.nodes[0].system

  const deployed = t.deploy(app)
  await t.clock.advance(5_100)

  expect(coordinatedShutdown.phase).not.toBe('service-requests-done')
  await deployed
  expect(await response.text()).toBe('done')
})
