import { type Edge, GCounterKey, PNCounterKey } from 'troupe/edge'
import { describe, expect, it } from 'vitest'
import app, { AdCount, Ads, Prices, Stock, Upper, Views, viewsOf } from './app.ts'
import { openStorage, startField } from './field.ts'

type Field = Awaited<ReturnType<typeof startField>>
const view = (edge: Edge, by = 1) => edge.update(Views, (views) => views.increment(by))

async function expectCounted(field: Field, total: number | undefined, ...edges: Edge[]) {
  for (const edge of edges) edge.connect()
  await field.run(Promise.all(edges.map((edge) => edge.whenSynced({ timeoutMs: 120_000 }))))
  await field.advance(5_000)
  expect(field.cluster.nodes.map(({ data }) => data.read(Views)?.value)).toEqual([
    total,
    total,
    total,
  ])
}

describe('counter updates made by an edge client', () => {
  it(
    'apply locally while the client is offline, and sync to the cluster after a page reload',
    { tags: 'long' },
    async () => {
      await using field = await startField(app)
      const storage = openStorage()
      const first = await field.client({ storage, offline: true })
      await view(first, 3)
      await first.update(Stock, (stock) => stock.decrement(2))
      const second = await field.client({ storage, offline: true })
      const statuses: string[] = []
      second.onStatus((status) => statuses.push(status))
      second.subscribe(Views)
      expect(second.read(Views)?.value).toBe(3)
      expect(second.replicaId).toBe(first.replicaId)
      expect([second.unsynced(Views), second.unsynced(Stock)]).toEqual([3, 2])

      await expectCounted(field, 3, second)
      expect(second.read(Views)?.value).toBe(3)
      expect(field.cluster.nodes[0].data.read(Stock)?.value).toBe(-2)
      expect(statuses).toEqual(['offline', 'syncing', 'synced'])
      expect([second.unsynced(Views), second.unsynced(Stock)]).toEqual([0, 0])
    },
  )

  it('survive a crash of all nodes once synced', { tags: 'long' }, async () => {
    await using field = await startField(app)
    const edge = await field.client()
    void view(edge, 5)
    await field.run(edge.whenSynced())
    await edge.close()
    await field.cluster.restart()
    await expectCounted(field, 5)
  })

  it(
    'are not reported as synced while only a minority of nodes has them',
    { tags: 'long' },
    async () => {
      await using field = await startField(app)
      const edge = await field.client({ nodes: ['a'] })
      field.cluster.network.partition(['a'])
      await view(edge)
      await expect(field.run(edge.whenSynced({ timeoutMs: 2_000 }))).rejects.toMatchObject({
        code: 'EDGE_TIMED_OUT',
      })
      expect([edge.status, field.cluster.nodes[0].data.read(Views)?.value]).toEqual(['syncing', 1])
      field.cluster.network.heal()
      await expectCounted(field, 1, edge)
    },
  )

  it(
    'are counted once when two tabs share a storage that is cleared while the tabs are open',
    { tags: 'long' },
    async () => {
      await using field = await startField(app)
      const storage = openStorage()
      const tabs = [
        await field.client({ storage, offline: true }),
        await field.client({ storage, offline: true }),
      ]
      for (const tab of tabs) await view(tab)
      storage.records.clear()
      for (const tab of tabs) await view(tab, 10)
      await expectCounted(field, 22, ...tabs)
    },
  )

  it(
    'are counted once when the client reconnects after its replica id was retired',
    { tags: 'long' },
    async () => {
      await using field = await startField(app)
      const edge = await field.client()
      edge.subscribe(Views)
      await view(edge, 10)
      await expectCounted(field, 10, edge)
      edge.disconnect()
      const id = edge.replicaId
      field.cluster.nodes[0].data.retire(id)
      for (let step = 0; step < 10; step++) await field.cluster.clock.advance('6h')
      await expectCounted(field, 10, edge)
      expect(edge.read(Views)?.value).toBe(10)
      await view(edge)
      await expectCounted(field, 11, edge)
      expect(edge.read(Views)?.value).toBe(11)
      expect(edge.replicaId).not.toBe(id)
    },
  )

  it(
    'are kept locally after their key was deleted in the cluster, until discard() is called',
    { tags: 'long' },
    async () => {
      await using field = await startField(app)
      const edge = await field.client()
      const deleted: string[] = []
      edge.subscribe(Views, undefined, { onDeleted: (name) => deleted.push(name) })
      await view(edge, 10)
      await expectCounted(field, 10, edge)
      void field.cluster.nodes[0].data.delete(Views)
      await field.advance(500)
      expect(deleted).toEqual([Views.name])
      await view(edge)
      await expect(field.run(edge.whenSynced())).rejects.toMatchObject({ code: 'KEY_DELETED' })
      expect(edge.read(Views)?.value).toBe(1)
      await edge.discard(Views)
      expect(edge.status).toBe('synced')
    },
  )

  it(
    "are counted correctly after the client's storage is restored from a backup",
    { tags: 'long' },
    async () => {
      await using field = await startField(app)
      const storage = openStorage()
      const edge = await field.client({ storage })
      await view(edge)
      const backup = openStorage(new Map(storage.records))
      await view(edge, 5)
      await expectCounted(field, 6, edge)
      const restored = await field.client({ storage: backup })
      await expectCounted(field, 6, restored)
      await view(restored)
      await expectCounted(field, 7, restored)
      expect(restored.errors).toMatchObject([{ code: 'STORAGE_ROLLED_BACK' }])
    },
  )

  it('are rejected and not counted if they are invalid or cannot be stored', async () => {
    await using field = await startField(app)
    const storage = openStorage()
    const edge = await field.client({ storage })
    storage.isFull = true
    await expect(view(edge)).rejects.toMatchObject({ code: 'STORAGE_FAILED' })
    storage.isFull = false
    const outcomes = await Promise.allSettled([
      view(edge, -1),
      view(edge, 2 ** 50),
      edge.update(Views, async (views) => views.increment()),
      // @ts-expect-error sets are read-only for clients
      edge.update(Ads, () => {}),
      edge.update(viewsOf('\ud800'), (views) => views.increment()),
      view(edge, 2),
    ])
    expect(outcomes.map((each) => ('reason' in each ? each.reason.code : 'ok'))).toEqual([
      'INVALID_INCREMENT',
      'INVALID_UPDATE',
      'INVALID_UPDATE',
      'INVALID_UPDATE',
      'NOT_ENCODABLE',
      'ok',
    ])
    await expectCounted(field, 2, edge)
    await edge.close()
    await expect(view(edge)).rejects.toMatchObject({ code: 'EDGE_CLOSED' })
  })

  it('sync over a single connection even for 1,300 keys', { tags: 'long' }, async () => {
    await using field = await startField(app)
    const edge = await field.client({ nodes: ['a'] })
    const keys = Array.from({ length: 1_300 }, (_, i) => viewsOf(i))
    await Promise.all(keys.map((key) => edge.update(key, (views) => views.increment())))
    await field.run(edge.whenSynced())
    expect(keys.filter((key) => field.cluster.nodes[0].data.read(key)?.value !== 1)).toEqual([])
    expect(field.net.dials).toHaveLength(1)
  })

  it(
    'are synced for a rarely changed key even while 300 other keys keep changing',
    { tags: 'long' },
    async () => {
      await using field = await startField(app)
      const edge = await field.client()
      for (let round = 0; round < 50; round++) {
        for (let i = 0; i < 300; i++) void edge.update(viewsOf(i), (views) => views.increment())
        if (round === 0) await view(edge)
        await field.advance(50)
      }
      expect(field.cluster.nodes[0].data.read(Views)?.value).toBe(1)
    },
  )

  it(
    'are sent only after syncIntervalMs has passed since the previous sync',
    { tags: 'long' },
    async () => {
      await using field = await startField(app)
      const edge = await field.client({ syncIntervalMs: 8_000 })
      await view(edge)
      await field.advance(500)
      await view(edge)
      await expectCounted(field, 1)
      await expectCounted(field, 2)
    },
  )

  it.each([1, 2, 3, 4, 5, 6])(
    'are counted exactly once under random faults (seed %i)',
    { tags: 'long' },
    async (seed) => {
      await using field = await startField(app, seed)
      const pick = <T>(all: readonly T[]) => all[Math.floor(field.random() * all.length)]!
      const open = async (records: Map<string, Uint8Array>) => {
        const storage = openStorage(records)
        const edge = await field.client({ storage })
        edge.subscribe(Views)
        return { storage, edge }
      }
      const disks = [new Map(), new Map(), new Map()]
      const tabs = await Promise.all([...disks, ...disks].map(open))
      let shown = 0
      for (let step = 1; step <= 400; step++) {
        const [tab, roll] = [pick(tabs), field.random()]
        if (step % 130 === 0) await pick(field.cluster.nodes).restart()
        else if (roll < 0.6) await view(tab.edge).then(() => shown++)
        else if (roll < 0.7) tab.edge.disconnect()
        else if (roll < 0.85) tab.edge.connect()
        else if (roll < 0.87) field.cluster.network.partition([pick(field.cluster.nodes)])
        else if (roll < 0.94) field.cluster.network.heal()
        else {
          // Killed: it stores nothing more.
          tab.storage.isFull = true
          await tab.edge.close()
          Object.assign(tab, await open(tab.storage.records))
        }
        if (step % 130 === 129) field.cluster.network.heal()
        await field.advance(pick([0, 10, 30]))
        expect(tab.edge.read(Views)?.value ?? 0).toBeLessThanOrEqual(shown)
      }
      field.cluster.network.heal()
      await expectCounted(field, shown, ...tabs.map(({ edge }) => edge))
      for (const { edge } of tabs)
        expect([edge.read(Views)?.value, edge.errors]).toEqual([shown, []])
    },
  )
})

describe('subscriptions of an edge client', () => {
  it('receive the changes of keys and derived values, which stay readable offline after a page reload', async () => {
    await using field = await startField(app)
    const { data } = field.cluster.nodes[0]
    const storage = openStorage()
    const edge = await field.client({ storage })
    const heard: unknown[] = []
    expect(() => edge.read(Upper)).toThrow('call subscribe(key)')
    edge.subscribe(Upper, () => Promise.reject(new Error('listener')))
    edge.subscribe(AdCount, ({ value }) => heard.push(value.value))
    await field.run(edge.whenSynced())
    void data.update(Ads, (ads) => ['x', 'y'].forEach((ad) => ads.add(ad)))
    await field.run(edge.whenReached(Ads, (ads) => ads.size === 2))
    await field.advance(200)
    void data.update(Ads, (ads) => ads.remove('x'))
    await field.advance(1_000)
    expect(heard).toEqual([0, 2, 1])
    expect(edge.errors).toHaveLength(3)
    const reloaded = await field.client({ storage, offline: true })
    reloaded.subscribe(Upper)
    expect(reloaded.read(Upper)?.toJSON()).toEqual(['Y'])
  })

  it(
    'download only the changes to subscribed keys, even after reconnecting to another node',
    { tags: 'long' },
    async () => {
      await using field = await startField(app)
      const { data } = field.cluster.nodes[0]
      void data.update(Prices, (prices) => {
        for (let i = 0; i < 2_000; i++) prices.put(`p${i}`, 'x'.repeat(100))
      })
      const storage = openStorage()
      const download = async (node: string) => {
        await field.advance(500)
        field.net.bytesDown = 0
        await using edge = await field.client({ storage, nodes: [node] })
        edge.subscribe(Prices)
        await field.run(edge.whenSynced())
        expect(edge.read(Prices)?.toJSON()).toEqual(data.read(Prices)?.toJSON())
        return field.net.bytesDown
      }
      expect(await download('a')).toBeGreaterThan(200_000)
      void data.update(Prices, (prices) => prices.remove('p7'))
      void data.update(Ads, (ads) => ads.add('x'.repeat(5_000)))
      expect(await download('a')).toBeLessThan(200)
      expect(await download('b')).toBeLessThan(100)
    },
  )

  it(
    'drop a map entry that was removed while the client was offline, even after the cluster has pruned its tombstone',
    { tags: 'long' },
    async () => {
      await using field = await startField(app)
      const { data } = field.cluster.nodes[0]
      const edge = await field.client({ nodes: ['a'] })
      void data.update(Prices, (prices) => ['x', 'y'].forEach((name) => prices.put(name, '1')))
      edge.subscribe(Prices)
      await field.run(edge.whenSynced())
      edge.disconnect()
      void data.update(Prices, (prices) => prices.remove('x'))
      await field.cluster.clock.advance('3d')
      expect(data.read(Prices)).toHaveProperty('tombstones', 0)
      edge.connect()
      await field.run(edge.whenSynced())
      expect(edge.read(Prices)?.toJSON()).toEqual({ y: '1' })
    },
  )

  it('reject a pending whenReached() on a timeout, on an abort, or when the client is closed', async () => {
    await using field = await startField(app)
    const edge = await field.client()
    const wait = (options = {}) =>
      edge.whenReached(Views, () => false, options).catch((error) => error.code ?? error)
    const controller = new AbortController()
    const waits = [
      wait({ timeoutMs: 50 }),
      wait({ signal: controller.signal }),
      wait({ timeout: 1 }),
      wait(),
    ]
    await field.advance(100)
    controller.abort('aborted')
    await edge.close()
    expect(await Promise.all(waits)).toEqual([
      'EDGE_TIMED_OUT',
      'aborted',
      'INVALID_SETTING',
      'EDGE_CLOSED',
    ])
  })
})

describe('the connection of an edge client', () => {
  it(
    'notifies a status listener once of each new error, and again when the error clears',
    { tags: 'long' },
    async () => {
      await using field = await startField(app)
      let token = 'wrong'
      const edge = await field.client({ nodes: ['a'], token: () => token })
      const heard: string[] = []
      edge.onStatus((status) => heard.push(`${status} ${edge.error?.code ?? 'ok'}`))
      await field.advance(60_000)
      expect(heard.splice(0)).toEqual(['offline ok', 'offline UNAUTHORIZED'])

      token = 'reader'
      edge.connect()
      expect(heard.splice(0)).toEqual(['offline ok'])
      await field.run(edge.whenSynced())
      await view(edge)
      await field.advance(500)
      await edge.discard(Views)
      expect(heard).toEqual(['synced ok', 'syncing ok', 'syncing FORBIDDEN', 'synced ok'])
    },
  )

  it(
    'keeps its reconnect backoff even if a status listener calls connect()',
    { tags: 'long' },
    async () => {
      const ways = [
        (edge: Edge) => edge.connect(),
        (edge: Edge) => Promise.resolve().then(() => edge.connect()),
        (edge: Edge) => (edge.disconnect(), edge.connect()),
      ]
      const clients = ways.map((reconnect) => ({ reconnect, attempts: 0 }))
      await using field = await startField({
        ...app,
        edge: {
          ...app.edge,
          authorize: ({ token }) => (clients[Number(token)]!.attempts++, false),
        },
      })
      for (const [index, client] of clients.entries()) {
        const edge = await field.client({ token: () => `${index}` })
        edge.onStatus(
          (status) => status === 'offline' && client.attempts < 100 && client.reconnect(edge),
        )
      }
      await field.advance(30_000)
      // The backoff alone allows 7 to 9 attempts in this time.
      for (const { attempts } of clients)
        expect(attempts).toSatisfy((n: number) => n >= 7 && n < 15)
    },
  )

  it(
    'notifies every status listener when connect() is called and the server refuses the client again',
    { tags: 'long' },
    async () => {
      await using field = await startField(app)
      const edge = await field.client({ token: 'wrong' })
      const heard: [unknown[], unknown[]] = [[], []]
      for (const codes of heard) edge.onStatus(() => codes.push(edge.error?.code))
      await field.advance(5_000)
      edge.connect()
      await field.advance(500)
      for (const codes of heard)
        expect(codes).toEqual([undefined, 'UNAUTHORIZED', undefined, 'UNAUTHORIZED'])
    },
  )

  it(
    'retains updates that the server refused, and syncs them once a new token allows them',
    { tags: 'long' },
    async () => {
      await using field = await startField(app)
      let token = 'wrong'
      const edge = await field.client({ token: async () => token })
      await view(edge)
      await expect(field.run(edge.whenSynced())).rejects.toMatchObject({ code: 'UNAUTHORIZED' })
      token = 'reader'
      await field.advance(1_000)
      expect([edge.status, edge.error?.code]).toEqual(['syncing', 'FORBIDDEN'])
      await expectCounted(field, undefined)
      token = 'writer'
      edge.disconnect()
      await expectCounted(field, 1, edge)
    },
  )

  it.each([
    [GCounterKey.create('private'), 'FORBIDDEN'],
    [PNCounterKey.create('views/new') as never, 'KEY_HAS_OTHER_TYPE'],
  ])(
    'reports an error for a forbidden or wrongly typed key, and still syncs the other keys: $name',
    { tags: 'long' },
    async (key, code) => {
      await using field = await startField(app)
      const edge = await field.client()
      await edge.update(key, (counter) => counter.increment())
      await view(edge)
      await expect(field.run(edge.whenReached(key, () => false))).rejects.toMatchObject({ code })
      await expect(field.run(edge.whenSynced())).rejects.toMatchObject({ code })
      await expectCounted(field, 1)
      expect(field.cluster.nodes[0].data.read(key)).toBeUndefined()
    },
  )

  it(
    'applies a revoked permission immediately, and a restored permission at the next heartbeat',
    { tags: 'long' },
    async () => {
      let isAllowed = true
      await using field = await startField({
        ...app,
        edge: { ...app.edge, authorize: () => () => isAllowed },
      })
      const edge = await field.client()
      edge.subscribe(Ads)
      await view(edge)
      await field.run(edge.whenSynced())
      isAllowed = false
      void field.cluster.nodes[0].data.update(Ads, (ads) => ads.add('x'))
      await view(edge)
      await expectCounted(field, 1)
      expect(edge.read(Ads)).toBeUndefined()
      isAllowed = true
      await field.advance(11_000)
      expect([edge.status, edge.read(Ads)?.size]).toEqual(['synced', 1])
    },
  )

  it(
    'goes offline with UNREACHABLE when the network silently drops all traffic, and syncs after it recovers',
    { tags: 'long' },
    async () => {
      await using field = await startField(app)
      const edge = await field.client()
      await field.run(edge.whenSynced())
      field.net.isSilent = true
      await view(edge)
      await field.advance(30_000)
      expect([edge.status, edge.error?.code]).toEqual(['offline', 'UNREACHABLE'])
      field.net.isSilent = false
      await expectCounted(field, 1, edge)
    },
  )

  it(
    "retries with backoff while the server's authorize function throws, and receives only a generic error",
    { tags: 'long' },
    async () => {
      await using field = await startField(app)
      const edge = await field.client({ token: 'throw' })
      await field.advance(20_000)
      expect(field.net.dials.length).toBeOneOf([7, 8])
      expect(edge.error?.message).toMatch(/: internal error; see the node's log$/)
    },
  )
})

it(
  'an edge client reads a value with its Buffer, undefined field and key order intact, both online and from its cache',
  { tags: 'long' },
  async () => {
    await using field = await startField(app)
    const storage = openStorage()
    const value = { z: Buffer.from('hi'), gone: undefined, a: 1 }
    await field.run(
      field.cluster.nodes[0].data.update(Prices, (map) => map.put('k', value as never)),
    )
    for (const offline of [false, true]) {
      const edge = await field.client({ storage, offline })
      edge.subscribe(Prices)
      await field.advance(5_000)
      expect(Object.entries(edge.read(Prices)?.get('k') ?? {})).toStrictEqual(Object.entries(value))
      await edge.close()
    }
  },
)
