/** Pages whose users change, on slow links, with replayed call ids and stepping clocks, under node and socket faults. */
import assert from 'node:assert/strict'
import { type App, defineApp, entity } from 'troupe'
import { connect } from 'troupe/client'
import { memoryStore } from 'troupe/persistence'
import type { PlayOptions, Simulation } from 'troupe/testkit/simulator'
import { z } from 'zod'
import { byName, entityClient, type Transport } from '../../packages/troupe/src/client/handles.ts'
import { SocketClient, type SocketOptions } from '../../packages/troupe/src/client/socket-client.ts'
import { whenAllReady } from '../../packages/troupe/src/test/harness.ts'
import { injectFaults } from '../../packages/troupe/src/test/inject-faults.ts'
import { clusterOptions, virtualBackend } from '../../packages/troupe/src/test/virtual-backend.ts'
import { checkSimulation } from '../kits/simulator.ts'
import { Device } from './app-live-sockets.ts'
import { arbiter } from './seeds.ts'

interface Order {
  readonly op: number
  readonly user: string
  readonly callId: string
}

const everyone = () => true
const shop = entity('shop', {
  state: { orders: [] as Order[], banner: '' },
  caller: {} as { id: string; plan: string },
  streams: { log: '' },
  schemas: { order: [z.number()], show: [z.string()] },
  methods: {
    order: (self, op: number) =>
      self.state.orders.push({ op, user: self.caller.id, callId: self.callId }),
    show: (self, banner: string) => self.append('log', (self.state.banner = banner)),
  },
  queries: {
    view: (self) => ({
      ...self.caller,
      orders: self.state.orders.length,
      banner: self.state.banner,
    }),
    me: (self) => self.caller,
    orders: (self) => self.state.orders,
  },
  access: { order: everyone, show: everyone, view: everyone, me: everyone, log: everyone },
})
const app = defineApp({
  name: 'users',
  entities: { shop },
  /** A token is the user's id, then a plan, then anything. */
  authenticate({ token }) {
    const [id = '', plan = 'free'] = token.split(' ')
    if (id === 'unreadable') throw new Error('the token has expired')
    return id === 'expired' ? undefined : { id, plan }
  },
})

/** Starts the app. `open` makes a client on a device of its own. */
export async function startShop(
  simulation: Simulation,
  count: (situation: string) => void = () => {},
) {
  const { world } = simulation.cluster
  const backend = await virtualBackend(app as unknown as App, simulation.cluster, memoryStore(), {
    sharding: { shards: 6 },
  })
  await whenAllReady(backend)
  const { machines } = backend
  function open(options: Omit<SocketOptions, 'isUser'>, idPrefix = 'page') {
    const random = simulation.random('device')
    const device = new Device({ world, machines, random, isUser: true, idPrefix, count })
    const socket = new SocketClient(
      machines.map(({ name }) => name),
      device.platform,
      { ...options, isUser: true },
    )
    const client = byName<Client>((type) => entityClient(socket as unknown as Transport, type))
    return { device, shop: client.shop }
  }
  const service = (method: string, ...args: unknown[]) =>
    machines[0]!.node!.call({ type: 'shop', id: 's', method, args })
  const sleep = (ms: number) => new Promise<void>((resolve) => world.after(ms, resolve))
  return { backend, open, service, sleep, orders: () => service('orders') as Promise<Order[]> }
}

const typed = () => connect<typeof app>('', { userToken: '' })
type Client = ReturnType<typeof typed>

const STORM_MS = 20_000
/** Beyond the life of a receipt whose call id the application has not used. */
const REPLAY_MS = 200_000

/** Returns how often each situation of interest was reached. */
export async function simulateUsers(options: PlayOptions): Promise<Record<string, number>> {
  const reached: Record<string, number> = {}
  const count = (situation: string) => void (reached[situation] = (reached[situation] ?? 0) + 1)
  await checkSimulation(
    'app-users',
    { ...clusterOptions({}), arbiter, virtualTimeMax: '1h', ...options },
    (simulation) => play(simulation, count),
  )
  return reached
}

async function play(simulation: Simulation, count: (situation: string) => void): Promise<void> {
  const { backend, open, service, sleep, orders } = await startShop(simulation, count)
  const random = simulation.random('workload')
  const pick = <T>(items: readonly T[]) => items[random.below(items.length)] as T
  /** The user as whom each call began, and whether it was confirmed or refused for certain. */
  const calls: { readonly user: string; outcome?: 'Applied' | 'NotApplied' }[] = []
  const watches = new Set<{ readonly page: Page; readonly user: string; orders?: number }>()
  const overlaps: number[] = []
  let areFetchesFailing = false
  const pages = [0, 1, 2, 3, 4].map((i) => {
    let [signed, isFetching] = [0, false]
    const [signsEachTime, fetches] = [i === 2 || i === 4, i >= 3]
    const read = () => page.user && `${page.user} free ${signsEachTime ? ++signed : page.changes}`
    async function fetchToken(): Promise<string> {
      if (isFetching) overlaps.push(i)
      const [token, { departures }] = [read(), page]
      isFetching = true
      await sleep(pick([0, 2, 200]))
      isFetching = false
      if (areFetchesFailing && random.below(6) === 0) {
        count('token fetch failed')
        throw new Error('502')
      }
      page.fetchedDepartures = departures
      return token
    }
    const page = {
      user: fetches ? 'ann0' : 'ann',
      fetches,
      changes: 0,
      departures: 0,
      /** The value of `departures` when the last successful fetch began. */
      fetchedDepartures: 0,
      ...open({ token: fetches ? fetchToken : read }, `page${i}`),
    }
    page.device.bytesPerSecond = pick([Infinity, 12_000, 100_000])
    return page
  })
  type Page = (typeof pages)[number]
  // A request from before a client's first token would rightly run under that token.
  await Promise.all(pages.map((page) => page.shop('s').me()))
  areFetchesFailing = true

  /** A page that fetches its tokens may refuse the next user until a fetch has shown the change. */
  const knownTo = ({ user, fetches, departures, fetchedDepartures }: Page) => ({
    user,
    departures: fetches ? fetchedDepartures : departures,
  })

  async function order(page: Page): Promise<void> {
    const { user, departures } = knownTo(page)
    const call: (typeof calls)[number] = { user }
    try {
      await page.shop('s').order(calls.push(call) - 1)
      call.outcome = 'Applied'
      count('call confirmed')
    } catch (error) {
      const { code, message } = error as { code?: string; message: string }
      if (code !== 'UNAUTHENTICATED') throw error
      assert.ok(
        !isSignedIn(user) || page.departures > departures,
        `a user who stayed was refused: ${message}`,
      )
      if (!message.includes('may have been applied')) call.outcome = 'NotApplied'
      count(call.outcome ? 'call refused' : 'call ended in doubt')
    }
  }

  async function watch(page: Page, pauseMs: number): Promise<void> {
    const { user, departures } = knownTo(page)
    const shown: { page: Page; user: string; orders?: number } = { page, user }
    watches.add(shown)
    try {
      for await (const view of page.shop.watch('s').view()) {
        assert.equal(view.id, user, 'a watch showed the result of another user')
        assert.match(view.banner, /^(?:a?😀*)$/u, 'a large result was damaged')
        if (shown.orders === undefined) await sleep(pauseMs)
        shown.orders = view.orders
      }
    } catch (error) {
      if ((error as { code?: string }).code !== 'UNAUTHENTICATED') throw error
      assert.ok(
        !isSignedIn(user) || page.departures > departures,
        'the watch of a user who stayed has ended',
      )
      count('watch ended with its user')
    }
    watches.delete(shown)
  }

  const steps = Array.from({ length: 150 }, () => ({
    // Steps come in clusters, so that a user changes while requests wait.
    atMs: 500 * random.below(STORM_MS / 500) + pick([0, 0, 1, 3, 100]),
    page: random.below(pages.length),
    kind: pick([
      'Order',
      'Order',
      'Order',
      'Order',
      'Watch',
      'Watch',
      'User',
      'User',
      'Fault',
      'Clock',
      'Banner',
    ] as const),
    user: pick(['ann', 'ann', 'bob', 'bob', '', 'expired']),
    fault: pick(['Break', 'StallUp', 'StallDown'] as const),
    ms: pick([0, 300, 3_000]),
  }))
  await Promise.all([
    simulation.seed % 2 === 0 &&
      injectFaults(simulation, backend, { kinds: ['Crash', 'BreakLinks'], duration: STORM_MS }, 1),
    ...simulation.workload('steps', steps).map(async ({ atMs, kind, user, fault, ms, ...step }) => {
      await sleep(atMs)
      const page = pages[step.page]!
      if (kind === 'User') {
        // No client can see a user who comes and goes between two fetches, so on such a page no user returns.
        const next = page.fetches && isSignedIn(user) ? `${user}${page.changes + 1}` : user
        page.departures += Number(next !== page.user)
        Object.assign(page, { user: next, changes: page.changes + 1 })
      }
      if (kind === 'Order' || (kind === 'User' && ms === 0)) await order(page)
      if (kind === 'Watch') simulation.cluster.world.background(watch(page, ms))
      if (kind === 'Fault') page.device.inject(fault, ms)
      if (kind === 'Clock') page.device.clockStepMs += ms === 0 ? -600_000 : 600_000
      if (kind === 'Banner' && backend.machines[0]!.node !== undefined)
        void service('show', 'a'.repeat(atMs % 2) + '😀'.repeat(3 * ms)).catch(() => {})
    }),
  ])
  areFetchesFailing = false
  await simulation.clock.until(() => simulation.cluster.isFormed(), '5m')
  await whenAllReady(backend)

  if (simulation.seed % 3 === 0) {
    await sleep(REPLAY_MS)
    for (const page of pages) {
      Object.assign(page, { user: 'ann', departures: page.departures + 1 })
      for (const id of page.device.usedIds.slice(0, 8)) {
        page.device.replayedId = id
        await page.shop('s').order(calls.push({ user: 'ann' }) - 1)
        count('call id replayed')
      }
    }
  }

  assert.deepEqual(overlaps, [], 'a token function was called while its promise was pending')
  const applied = await orders()
  for (const { op, user } of applied)
    assert.equal(user, calls[op]!.user, `call ${op} ran as another user`)
  for (const field of ['op', 'callId'] as const)
    assert.equal(
      new Set(applied.map((each) => each[field])).size,
      applied.length,
      `two applied calls share their ${field}`,
    )
  for (const [op, { outcome }] of calls.entries())
    if (outcome !== undefined)
      assert.equal(
        applied.some((each) => each.op === op),
        outcome === 'Applied',
        `call ${op} was reported as ${outcome}`,
      )
  const isSettled = () =>
    [...watches].every(
      ({ page, user, orders: shown }) => user === page.user && shown === applied.length,
    )
  for (let waitedMs = 0; !isSettled(); waitedMs += 2_000) {
    assert.ok(waitedMs < 320_000, 'a watch has outlived its user, or is behind')
    await sleep(2_000)
  }
  if (watches.size > 0) count('watch lasted')
}

function isSignedIn(user: string): boolean {
  return user !== '' && user !== 'expired'
}
