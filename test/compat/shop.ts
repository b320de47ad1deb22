// The app of the `app` fixtures: `fillShop` runs on the release, and the tests open what it left.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Network, nodePlatform } from '@troupe/actor'
import { webSocketNetwork } from '@troupe/cluster/spi'
import { CapturedLogs } from '@troupe/testkit'
import { defineApp, entity, serveEdge, start, storeLeases, UserError } from 'troupe'
import { GCounterKey, openEdge, ORSetKey, PNCounterKey } from 'troupe/edge'
import type { RunningNode } from '../../packages/troupe/src/node/running-node.ts'
import type { Place } from './formats.ts'

export const PATIENT = { timeoutMs: 50_000 }
export const Views = GCounterKey.create('views')
export const Stock = PNCounterKey.create('stock')
export const Ads = ORSetKey.create<string>('ads')
export const LEASE = 'größe'
export const FAR_FUTURE = 4e12
/** More than fit into one event of the receipt log. */
export const IDEMPOTENCY_KEYS = Array.from({ length: 40 }, (_, index) => `clé ${index}`)

/** Every kind of value that has its own encoding and can be stored. */
export const VALUE = {
  text: 'crème brûlée 🍮',
  missing: undefined,
  numbers: [-0, Infinity, -Infinity, 2 ** 45],
  big: -(2n ** 70n),
  date: new Date(1e12),
  looksTagged: { $type: 'Date', value: 'no' },
  map: new Map([[{ key: 1 }, new Set([2n])]]),
  bytes: Uint8Array.of(0, 128, 255),
  buffer: Buffer.of(0, 128, 255),
  arrayBuffer: Uint8Array.of(0, 128, 255).buffer,
}

/** Returns the value that a fixture holds. The releases up to 0.13.1 have stored a NaN in it. */
export function valueIn({ lacksNaN }: { lacksNaN?: boolean }) {
  return lacksNaN ? VALUE : { ...VALUE, numbers: VALUE.numbers.with(1, Number.NaN) }
}

/** While `isHeld`, reminders and the sends of `noteLater` fail, so they stay in the store. */
function defineShop(name: string, isHeld: boolean) {
  const failIfHeld = (): void => {
    if (isHeld) throw new UserError('HELD', 'held back for the fixture')
  }
  const box = entity('box', {
    version: 3,
    migrate(): never {
      throw new Error('the state was written with version 3')
    },
    state: { writes: 0, value: undefined as unknown, tags: [] as string[] },
    tags: (state) => state.tags,
    methods: {
      put(self, value: unknown, tags: string[] = []) {
        self.state = { writes: self.state.writes + 1, value, tags }
        return self.state.writes
      },
      get: (self) => self.state,
      remove: (self) => self.delete(),
    },
  })
  const ledger = entity('ledger', {
    state: [] as unknown[],
    methods: {
      note: (self, entry: unknown) => self.state.push(entry),
      noteLater(self, entry: unknown) {
        failIfHeld()
        self.state.push(entry)
      },
      get: (self) => self.state,
    },
  })
  const clerk = entity('clerk', {
    state: { ticks: 0 },
    methods: {
      schedule(self) {
        self.remind('ring', 0)
        self.remind('ring', 0, { key: 'größe' })
        self.remind('ring', '30s', { key: 'soon' })
        self.remind('ring', new Date(FAR_FUTURE), { key: 'far', every: '1d' })
      },
      startTicking: (self) => self.remind('tick', 0, { every: 200 }),
      startCharge: (self) => self.remind('charge', 0),
      sendThree(self) {
        for (const entry of [1, VALUE, 3]) self.send(ledger, 'sent').noteLater(entry)
      },
      sendUnconfirmed: (self) => self.send(ledger, 'unconfirmed').note('once'),
    },
    reminders: {
      ring(self, key) {
        failIfHeld()
        self.send(ledger, 'rung').note(key)
      },
      tick(self) {
        failIfHeld()
        self.send(ledger, 'ticks').note(++self.state.ticks)
        if (self.state.ticks === 3) self.cancelReminder('tick')
      },
      async charge(self) {
        const position = await self.call(ledger, 'charges').note('once')
        failIfHeld()
        self.send(ledger, 'charged').note(position)
      },
    },
  })
  return defineApp({
    name,
    entities: { box, ledger, clerk },
    durableKeys: [Ads.name],
    edge: { read: [Views, Stock, Ads], write: [Views, Stock], authorize: () => true },
  })
}

/** The roster of a fixture lists a port that may now belong to another program, so nothing is dialed. */
function networkWithoutPeers(): Network {
  const network = webSocketNetwork()
  return {
    listen: (...args) => network.listen(...args),
    connect(_host, _port, handlers) {
      setImmediate(() => handlers.onClose('connection refused'))
      return { attach() {}, send() {}, close() {}, bufferedBytes: 0, remote: 'nowhere' }
    },
  }
}

export function storeOf({ folder, url }: Place): string {
  return url ?? join(folder, 'store')
}

export async function startShop(place: Place, { name = 'shop', isHeld = false } = {}) {
  const platform = nodePlatform({ folder: place.folder })
  const clock = { ...platform.clock, wallMs: () => Date.now() - (place.ageMs ?? 0) }
  const node = await start(defineShop(name, isHeld), {
    store: storeOf(place),
    platform: { ...platform, clock, network: networkWithoutPeers() },
    logger: new CapturedLogs().logger,
  })
  const server = createServer()
  serveEdge(node, server)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    node,
    async openDevice() {
      const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
      const device = await openEdge(url, { storage: join(place.folder, 'device'), offline: true })
      device.subscribe(Views)
      device.subscribe(Stock)
      device.subscribe(Ads)
      return device
    },
    async stop() {
      await node.stop()
      server.close().closeAllConnections()
    },
  }
}

export type Shop = Awaited<ReturnType<typeof startShop>>

/** Calls `box(id).put('raw')` with the message that a node of release 0.2.0 sends to an entity. */
export function putAsReleasedNode({ node }: Shop, id: string, fields: object): Promise<unknown> {
  type Ref = { ask(create: (replyTo: unknown) => object, options: object): Promise<unknown> }
  const { shards } = node as unknown as { shards: Map<string, { entityRef(id: string): Ref }> }
  const call = { type: 'Call', method: 'put', args: '["raw"]', sequence: 7, floor: 7, ...fields }
  return shards
    .get('box')!
    .entityRef(id)
    .ask((replyTo) => ({ ...call, replyTo }), PATIENT)
}

/** The key under which a gateway passes on a call of `connect()`. */
export function clientKey(until: number) {
  return { id: 'client:one-call-of-a-client', until }
}

/** Leaves a running node with pending work, so a copy of its store is what a crash would leave. */
export async function fillShop(place: Place) {
  const shop = await startShop(place, { isHeld: true })
  const { client, data, cluster } = shop.node
  const { box, clerk, ledger } = client
  await box('zoë|a/b').put(VALUE, ['größe', 'even'])
  await box('plain').put(1, ['even'])
  for (const idempotencyKey of IDEMPOTENCY_KEYS) await box('keyed', { idempotencyKey }).put(0)
  await box('deleted', { idempotencyKey: 'before' }).put(0)
  await box('deleted').remove()

  const deadline = Date.now() + 3_600_000
  const first = { caller: 'first-node', isRetry: false, deadline }
  await putAsReleasedNode(shop, 'session', first)
  await putAsReleasedNode(shop, 'client', { ...first, key: clientKey(deadline) })

  // The target applies this send, and its reply never reaches the sender.
  const { caller } = shop.node as unknown as {
    caller: { send(request: { id: string; method: string }): Promise<unknown> }
  }
  const send = caller.send.bind(caller)
  caller.send = (request) =>
    request.id === 'unconfirmed' && request.method === 'note'
      ? send(request).then(() => new Promise(() => {}))
      : send(request)
  await clerk('unconfirmed').sendUnconfirmed()
  await clerk('sender').sendThree()
  await clerk('ringer').schedule()
  await clerk('ticker').startTicking()
  await clerk('charger').startCharge()
  for (const id of ['unconfirmed', 'charges']) {
    while ((await ledger(id).get()).length === 0) await sleep(20)
  }
  const sender = await (shop.node as unknown as RunningNode).inspect('clerk', 'unconfirmed')
  assert.equal(sender.outboxCount, 1)

  await data.update(Ads, (ads) => ads.add('thé'))
  const device = await shop.openDevice()
  const count = async (by: number) => {
    await device.update(Views, (views) => views.increment(by))
    await device.update(Stock, (stock) => stock.decrement(by))
  }
  device.connect()
  await count(5)
  await device.whenSynced(PATIENT)
  device.disconnect()
  await count(2)
  await device.close()

  const leases = await storeLeases(storeOf(place))
  await leases.lease(LEASE, cluster.self).acquire()
  return {
    expected: { deadline, replicaId: device.replicaId, slot: shop.node.name, lacksNaN: true },
    stop: () => Promise.all([leases.close(), shop.stop()]),
  }
}
