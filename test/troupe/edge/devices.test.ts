import { defineApp } from 'troupe'
import { GCounterKey, memoryStorage } from 'troupe/edge'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

type Hello = { token: string | undefined }

const Views = GCounterKey.create('views')
const app = defineApp({
  name: 'ads',
  entities: {},
  edge: {
    read: [Views],
    write: [Views],
    authorize: ({ request }) => request.headers.cookie !== 'banned',
  },
})

describe('a connected edge client', () => {
  it.each([
    ['refuses its token', () => false],
    ['allows none of its keys', () => () => false],
    ['does not reply', () => new Promise<never>(() => {})],
  ])('can neither read nor write five minutes after authorize first %s', async (_, revoke) => {
    let isRevoked = false
    const authorize = ({ token }: Hello) => (isRevoked && token === 'phone' ? revoke() : true)
    const edge = { read: [Views], write: [Views], authorize }
    await using t = await testApp(defineApp({ name: 'ads', entities: {}, edge }), { nodes: 1 })
    const phone = await t.openEdge({ token: 'phone', onError() {} })
    const tablet = await t.openEdge({ token: 'tablet' })
    phone.subscribe(Views)
    await phone.whenSynced()
    const statuses = new Set<string>()
    await tablet.whenSynced()
    tablet.onStatus((status) => statuses.add(status))

    isRevoked = true
    await t.clock.advance('311s')
    await phone.update(Views, (views) => views.increment(1))
    await tablet.update(Views, (views) => views.increment(10))
    await t.clock.advance('10s')

    expect(t.nodes[0].data.read(Views)?.value).toBe(10)
    expect(phone.read(Views)?.value).toBe(1)
    expect(statuses).not.toContain('offline')
  })

  it('connects again without an error if its token has expired and it has a newer one', async () => {
    let current = 'first'
    const edge = {
      read: [Views],
      write: [Views],
      authorize: ({ token }: Hello) => token === current,
    }
    await using t = await testApp(defineApp({ name: 'ads', entities: {}, edge }), { nodes: 1 })
    const errors: unknown[] = []
    const phone = await t.openEdge({ token: () => current, onError: (error) => errors.push(error) })
    await phone.whenSynced()

    current = 'second'
    await t.clock.advance('301s')
    await phone.update(Views, (views) => views.increment())
    await phone.whenSynced()

    expect([errors, t.nodes[0].data.read(Views)?.value]).toEqual([[], 1])
  })
})

describe('t.openEdge', () => {
  it.each([
    ['2s', 'syncing'],
    ['1m', 'offline'],
  ] as const)(
    'returns an edge client that exchanges no updates while cut off, and catches up afterward (cut off for %s)',
    async (cut, status) => {
      await using t = await testApp(app, { nodes: 1 })
      const [phone, tablet] = [await t.openEdge(), await t.openEdge()]
      phone.subscribe(Views)
      await phone.whenSynced()

      phone.cutOff()
      await phone.update(Views, (views) => views.increment(1))
      await tablet.update(Views, (views) => views.increment(10))
      await t.clock.advance(cut)
      const counts = () => [phone.read(Views)?.value, t.nodes[0].data.read(Views)?.value]
      expect([phone.status, ...counts()]).toEqual([status, 1, 10])

      phone.heal()
      await phone.whenSynced()
      await phone.whenReached(Views, ({ value }) => value > 1)
      expect(counts()).toEqual([11, 11])
    },
  )

  it('returns an edge client that retains its updates when it is reopened with the same storage', async () => {
    await using t = await testApp(app, { nodes: 1 })
    const storage = memoryStorage()
    const before = await t.openEdge({ storage, offline: true })
    await before.update(Views, (views) => views.increment(2))
    await before.close()
    const phone = await t.openEdge({ storage })
    await phone.whenSynced()

    t.nodes[0].crash()
    await t.clock.advance(10)
    expect(phone.status).toBe('offline')
    await phone.update(Views, (views) => views.increment())
    await t.restart()
    await phone.whenSynced()
    expect(t.nodes[0].data.read(Views)?.value).toBe(3)
  })

  it.each([false, true])(
    "passes its headers option to the app's authorize function (real: %s)",
    async (real) => {
      await using t = await testApp(app, { nodes: 1, real })
      await using welcome = await t.openEdge()
      await using banned = await t.openEdge({ headers: { Cookie: 'banned' }, onError() {} })

      await expect(banned.whenSynced()).rejects.toMatchObject({ code: 'UNAUTHORIZED' })
      await expect(welcome.whenSynced()).resolves.toBeUndefined()
    },
  )

  it('rejects invalid options, and rejects an app that has no `edge` option', async () => {
    await using t = await testApp(defineApp({ name: 'closed', entities: {} }), { nodes: 1 })

    await expect(t.openEdge({ node: 'a' } as never)).rejects.toThrow('nodes')
    await expect(t.openEdge({ nodes: ['z'] })).rejects.toThrow('there is no node z')
    await expect(t.openEdge()).rejects.toThrow('has the edge option')
  })
})
