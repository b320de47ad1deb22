/**
 * Calls, queries, watches and follows over WebSockets, under node, network, store and socket faults.
 *
 * | File | Job |
 * |---|---|
 * | `app-live-history.ts` | The entity, and which of its transactions were committed |
 * | `app-live-clients.ts` | Checks what clients see |
 * | `app-live-sockets.ts` | The sockets and their faults |
 */
import assert from 'node:assert/strict'
import { type App, defineApp } from 'troupe'
import type { Random } from 'troupe/actor'
import { memoryStore, type PersistenceStore } from 'troupe/persistence'
import type { PlayOptions, Simulation } from 'troupe/testkit/simulator'
import { withMethods } from '../../packages/troupe/src/store/open-store.ts'
import { LEASE_MS, TICK_MS } from '../../packages/troupe/src/record/feed-protocol.ts'
import { Publisher } from '../../packages/troupe/src/entity/subscriptions/publisher.ts'
import { Upstream } from '../../packages/troupe/src/entity/subscriptions/upstream.ts'
import { entityClient, type Transport } from '../../packages/troupe/src/client/handles.ts'
import { Sessions } from '../../packages/troupe/src/server/live/sessions.ts'
import { SocketClient } from '../../packages/troupe/src/client/socket-client.ts'
import { LINK_SETTINGS, type RunningNode } from '../../packages/troupe/src/node/running-node.ts'
import { Close } from '../../packages/troupe/src/sockets/platform.ts'
import type { Backend } from '../../packages/troupe/src/test/backend.ts'
import { whenAllReady } from '../../packages/troupe/src/test/harness.ts'
import { injectFaults } from '../../packages/troupe/src/test/inject-faults.ts'
import { clusterOptions, virtualBackend } from '../../packages/troupe/src/test/virtual-backend.ts'
import { checkSimulation } from '../kits/simulator.ts'
import { Checks, type Client, type Reading, type Rooms } from './app-live-clients.ts'
import { History, roomOf, ROOMS, type Step, USERS } from './app-live-history.ts'
import { Device } from './app-live-sockets.ts'
import { arbiter } from './seeds.ts'

const STORM_MS = 15_000
/** So that several failovers fit into the storm. */
const QUICK_FAILOVER = { acceptablePauseMs: 2_000, stableAfterMs: 2_000, stallLimitMs: 1_500 }
/** Long enough for the other nodes to replace a paused one. */
const FREEZE_MS = 11_000

/** `Calm` has only a slow store and slow readers. `Takeover` has one long pause of an owner. */
const SCENARIOS = ['Calm', 'Faults', 'Takeover', 'Faults', 'Deploy', 'Sockets'] as const

/** Returns how often each situation of interest was reached. */
export async function simulateLive(options: PlayOptions): Promise<Record<string, number>> {
  const reached: Record<string, number> = {}
  let run: Run
  // oxlint-disable-next-line typescript/unbound-method -- restored below
  const [request, update] = [Publisher.prototype.receive, Upstream.prototype.receive]
  // A link loses messages only when it breaks, which seldom hits one of a feed.
  Publisher.prototype.receive = function (message) {
    run.publishers.add(this)
    if (!run.loses('feed request')) request.call(this, message)
  }
  Upstream.prototype.receive = function (message, now) {
    if (!run.loses('feed update')) update.call(this, message, now)
  }
  const settings = { ...LINK_SETTINGS, ...QUICK_FAILOVER }
  try {
    await checkSimulation(
      'app-live',
      { ...clusterOptions({}), arbiter, settings, virtualTimeMax: '1h', ...options },
      (simulation) => (run = new Run(simulation, reached)).play(),
    )
  } finally {
    Publisher.prototype.receive = request
    Upstream.prototype.receive = update
  }
  return reached
}

class Run {
  readonly publishers = new Set<Publisher>()
  readonly #simulation: Simulation
  readonly #scenario: (typeof SCENARIOS)[number]
  readonly #history: History
  readonly #checks: Checks
  readonly #random: Random
  /** For draws whose number depends on the run. */
  readonly #noise: Random
  readonly #clients: Client[] = []
  #backend!: Backend
  #ops = 0
  #lossShare = 0
  #latencyMs = 0

  constructor(simulation: Simulation, reached: Record<string, number>) {
    this.#simulation = simulation
    this.#scenario = SCENARIOS[simulation.seed % SCENARIOS.length]!
    this.#history = new History(reached)
    this.#checks = new Checks(this.#history, this.#scenario === 'Calm', (ms) => this.#sleep(ms))
    this.#random = simulation.random('workload')
    this.#noise = simulation.random('noise')
  }

  loses(what: string): boolean {
    const isLost = this.#noise.next() < this.#lossShare
    if (isLost) this.#history.count(`${what} lost`)
    return isLost
  }

  async play(): Promise<void> {
    const app = defineApp({
      name: 'live',
      entities: { room: roomOf(this.#history) },
      authenticate: ({ token }) => {
        if (this.loses('reply of authenticate')) throw new Error('the directory is away')
        const [id, plan] = token.split(' ') as [string, string]
        return id === 'expired' ? undefined : { id, plan }
      },
      // As the HTTP server of a real node does.
      setup(node) {
        node.system.coordinatedShutdown.addTask('service-unbind', 'sockets', async () => {
          for (const session of Sessions.of(node as unknown as RunningNode).all)
            session.close(Close.goingAway, 'the node is stopping')
        })
      },
    })
    const sharding = { shards: 6, ...this.#pick([{}, {}, { passivateAfterMs: 1_000 }]) }
    this.#backend = await virtualBackend(
      app as unknown as App,
      this.#simulation.cluster,
      this.#store(),
      { sharding },
    )
    await whenAllReady(this.#backend)
    const service = this.#client(undefined, 'service')
    // Users choose their call ids, so one user's may be those of another.
    for (const user of USERS) this.#client(user, 'shared')
    this.#client('ann', 'changing')
    await Promise.all(ROOMS.map((room) => this.#call(service, room, post(this.#pick([0, 3])))))
    await this.#storm()
    await this.#settle()
    await this.#closeEverything()
  }

  async #storm(): Promise<void> {
    const simulation = this.#simulation
    const scenario = this.#scenario
    const checks = this.#checks
    const { world } = simulation.cluster
    const hasSocketFaults = scenario === 'Faults' || scenario === 'Sockets'
    const each = <T>(
      name: string,
      length: number,
      draw: () => T,
      act: (operation: T & Place) => unknown,
    ) =>
      simulation
        .workload(
          name,
          Array.from({ length }, () => ({ ...this.#place(), ...draw() })),
        )
        .map((operation) => this.#sleep(operation.atMs).then(() => act(operation)))
    const clients = this.#clients
    this.#latencyMs = this.#pick([0, 4, 40, 300])
    if (hasSocketFaults) this.#lossShare = this.#pick([0.02, 0.15])
    const kinds = ['Partition', 'OneWayCut', 'Slow', 'BreakLinks', 'Crash', 'Pause'] as const
    await Promise.all([
      scenario === 'Faults' &&
        injectFaults(simulation, this.#backend, { kinds, duration: STORM_MS }, 1),
      scenario === 'Deploy' && this.#deploy(),
      scenario === 'Takeover' && this.#takeover(),
      ...each(
        'bursts',
        18,
        () => this.#burst(),
        ({ room, client, steps, fault, queryMs }) => {
          if (hasSocketFaults && fault !== undefined) this.#faultAround(clients[client]!, fault)
          return Promise.all([
            ...steps.map(({ op, step, byService }) =>
              checks.call(clients[byService ? 0 : client]!, room, op, step),
            ),
            this.#sleep(queryMs).then(() =>
              checks.query(clients[(client + 1) % clients.length]!, room, 'own'),
            ),
          ]).then(() => checks.query(clients[(client + 2) % clients.length]!, room, 'head'))
        },
      ),
      ...each(
        'deletions',
        this.#pick([0, 0, 1]),
        () => ({}),
        async ({ room }) => {
          await Promise.all(
            [{ type: 'Remove' } as const, post(30)].map((step) =>
              this.#call(clients[0]!, room, step),
            ),
          )
        },
      ),
      ...each(
        'readers',
        22,
        () => this.#reading(),
        (reading) => {
          const stop = new AbortController()
          if (reading.forMs !== undefined) world.after(reading.forMs, () => stop.abort())
          world.background(checks.read(clients[reading.client]!, reading, stop))
        },
      ),
      ...each(
        'socket faults',
        hasSocketFaults ? 5 : 0,
        () => ({
          fault: this.#pick([
            'Break',
            'Break',
            'Vanish',
            'StallUp',
            'StallDown',
            'StallDown',
          ] as const),
          ms: this.#pick([300, 300, 2_000, 4_000, 4_000, 35_000]),
        }),
        ({ client, fault, ms }) => clients[client]!.device.inject(fault, ms),
      ),
      ...each(
        'tokens',
        hasSocketFaults ? 1 : 0,
        () => ({ token: this.#pick(['expired', 'ann paid', 'bob free']) }),
        ({ token }) => {
          const client = clients.at(-1)!
          Object.assign(client, { token, mayBeRefused: token !== 'ann paid' })
          if (token === 'bob free') client.users.push('bob')
          if (!this.#awaitsRenewal) client.device.inject('Break', 0)
        },
      ),
    ])
    this.#lossShare = this.#latencyMs = 0
  }

  /** The five minutes until a node asks for the token again take as long to simulate as the rest. */
  get #awaitsRenewal(): boolean {
    return this.#simulation.seed % 48 === 5
  }

  /** Loses the replies to the calls that the client makes now, or delays the calls until after their retries. */
  #faultAround({ device }: Client, fault: 'Late' | 'Break'): void {
    if (fault === 'Late') return device.inject(fault, 1_000 + this.#noise.below(8_000))
    device.inject('StallDown', 400)
    this.#simulation.cluster.world.after(300, () => device.inject('Break', 0))
  }

  async #deploy(): Promise<void> {
    for (const node of this.#simulation.nodes) {
      await this.#sleep(STORM_MS / 5)
      await node.stop()
      await node.start()
      await whenAllReady(this.#backend)
      this.#history.count('graceful restart')
    }
  }

  /** A client asks an owner that has been replaced during a pause, and does not know it yet. */
  async #takeover(): Promise<void> {
    const { nodes, network, cluster } = this.#simulation
    const checks = this.#checks
    const [room] = ROOMS
    await this.#sleep(STORM_MS / 3)
    const { node: name } = await this.#backend.machines[0]!.node!.inspect('room', room)
    const owner = nodes.find((each) => each.name === name)!
    const others = nodes.filter((each) => each !== owner)
    const near = this.#client(undefined, 'near', [owner.name])
    const far = this.#client(undefined, 'far', [others[0]!.name])
    const watch = () =>
      cluster.world.background(
        checks.read(near, { room, kind: 'head', position: {}, pauseMs: 0 }, new AbortController()),
      )
    watch()
    await checks.query(near, room, 'head')
    const [resume, reconnect] = [owner.pause(), network.isolate(owner, others)]
    await Promise.all([this.#sleep(FREEZE_MS), this.#call(far, room, post(1))])
    watch()
    const query = checks.query(near, room, 'head')
    await this.#sleep(10)
    resume()
    await this.#sleep(1_000)
    reconnect()
    await query
    this.#history.count('deposed owner was asked')
  }

  /** Without faults, every subscription ends or catches up, and presence lists exactly their users. */
  async #settle(): Promise<void> {
    const { clock, cluster } = this.#simulation
    const checks = this.#checks
    checks.isSettling = true
    await clock.until(() => cluster.isFormed(), '5m')
    await whenAllReady(this.#backend)
    if (this.#awaitsRenewal) await this.#sleep(320_000)
    const problem = async (): Promise<string | undefined> => {
      for (const room of ROOMS) {
        const open = [...checks.open].filter((each) => each.room === room)
        const users = [...new Set(open.flatMap(({ client }) => client.users.slice(-1)))].sort()
        for (const each of open) {
          const found =
            each.client.token === 'expired'
              ? 'a subscription outlived its token'
              : each.problem(users)
          if (found !== undefined) return found
        }
        const call = { type: 'room', id: room, method: 'online', args: [] }
        const online = (await this.#backend.machines[0]!.node!.call(call)) as string[]
        if (online.join() !== users.join())
          return `presence lists ${online.join()} in place of ${users.join()}`
      }
      return undefined
    }
    await this.#eventually(problem)
    // Each follower that is left must be able to go on.
    await Promise.all(ROOMS.map((room) => this.#call(this.#clients[0]!, room, post(1))))
    await this.#eventually(problem)
    for (const _ of checks.open) this.#history.count('subscription lasted')
  }

  async #closeEverything(): Promise<void> {
    for (const { stop } of this.#checks.open) stop.abort()
    // A client disconnects after 30 idle seconds, which take long to simulate.
    const awaitsIdle = this.#simulation.seed % 5 === 1
    await this.#eventually(async () => {
      if (this.#checks.open.size > 0) return 'a loop has not ended'
      for (const { node } of this.#backend.machines) {
        if (node!.hub.subscriptions > 0) return `${node!.name} has subscriptions`
        if (!awaitsIdle) continue
        if (Sessions.of(node!).all.size > 0) return `${node!.name} has sessions`
        for (const user of USERS)
          if (Object.values(Sessions.of(node!).use(user, {})).some(Boolean))
            return `${node!.name} counts resources of ${user}`
      }
      if (awaitsIdle && this.#clients.some(({ device }) => device.resources.size > 0))
        return 'a client has timers'
      return undefined
    })
    // The publishers of crashed nodes stay as they were, so only those that a new subscriber reaches count.
    this.publishers.clear()
    const stop = new AbortController()
    const loops = ROOMS.map((room) =>
      this.#checks.read(
        this.#clients[0]!,
        { room, kind: 'online', position: {}, pauseMs: 0 },
        stop,
      ),
    )
    await this.#eventually(
      async () => [...this.#checks.open].map((each) => each.problem([])).find(Boolean),
      100,
    )
    stop.abort()
    await Promise.all(loops)
    await this.#sleep(100)
    const hasFeeds = () => [...this.publishers].some((each) => each.hasFeeds)
    if (hasFeeds() && this.#scenario !== 'Calm') {
      // The message that closes a feed can be lost.
      this.#history.count('feed waited for its lease')
      await this.#sleep(LEASE_MS + TICK_MS)
    }
    assert.ok(!hasFeeds(), 'an entity has feeds')
    this.#checks.checkRefusedCalls()
  }

  /** Lets time pass until `problem` finds none. The slowest cure is the silence of a vanished client. */
  async #eventually(problem: () => Promise<string | undefined>, firstMs = 200): Promise<void> {
    const { clock } = this.#simulation
    const deadline = clock.now + 100_000
    await this.#sleep(firstMs)
    for (let found; (found = await problem()) !== undefined; await this.#sleep(2_000))
      assert.ok(clock.now < deadline, found)
  }

  #client(user: string | undefined, idPrefix: string, urls?: readonly string[]): Client {
    const { machines } = this.#backend
    const isUser = user !== undefined
    const device = new Device({
      world: this.#simulation.cluster.world,
      machines,
      random: this.#simulation.random('device'),
      isUser,
      idPrefix,
      count: (situation) => this.#history.count(situation),
    })
    const socket = new SocketClient(urls ?? machines.map(({ name }) => name), device.platform, {
      isUser,
      token: () => client.token,
    })
    const rooms = entityClient(socket as unknown as Transport, 'room') as unknown as Rooms
    const client: Client = {
      rooms,
      device,
      users: isUser ? [user] : [],
      token: `${user} free`,
      mayBeRefused: false,
    }
    this.#clients.push(client)
    return client
  }

  #store(): PersistenceStore {
    const store = memoryStore()
    const delay = () =>
      this.#latencyMs > 0 && this.#sleep(this.#latencyMs * this.#noise.next() ** 2)
    return withMethods(store, {
      write: async (write) => {
        if (write.id.startsWith('$troupe|')) return await store.write(write)
        await delay()
        const outcome = await store.write(write)
        // An error that is thrown here would pass for a store failure.
        const record = async () => this.#history.written(write)
        if (outcome.type === 'Written') this.#simulation.cluster.world.background(record())
        else this.#history.count(`write ${outcome.type}`)
        await delay()
        if (this.loses('reply to a write')) throw new Error('the connection broke')
        return outcome
      },
      peek: async (id) => {
        await delay()
        return await store.peek!(id)
      },
    })
  }

  #call(client: Client, room: string, step: Step): Promise<void> {
    return this.#checks.call(client, room, ++this.#ops, step)
  }

  #place(): Place {
    const random = this.#random
    return {
      atMs: random.below(STORM_MS),
      room: this.#pick(ROOMS),
      client: random.below(this.#clients.length),
    }
  }

  /** Calls that start together, and so often share a write. */
  #burst() {
    const user = this.#pick(USERS)
    const [kick, invite] = [
      { type: 'Kick', user },
      { type: 'Invite', user },
    ] as const
    const large = this.#pick([post(40), post(40), post(2, 70_000), post(8, 140_000)])
    const steps = this.#pick<readonly Step[]>([
      ...[1, 1, 2, 2, 3, 3].map((length) => Array.from({ length }, () => post(1))),
      [this.#pick([post(2), large])],
      this.#pick([[kick, post(1)], [post(1), kick, post(1), invite], [{ type: 'Leave' }]] as const),
      [invite],
      [post(4), { type: 'Trim', keep: this.#pick([0, 2, 20]) }],
    ])
    const byService = steps.some((step) => step.type !== 'Post' && step.type !== 'Leave')
    return {
      steps: steps.map((step) => ({ op: ++this.#ops, step, byService })),
      fault: this.#pick([undefined, undefined, undefined, undefined, 'Late', 'Break'] as const),
      queryMs: this.#pick([0, 2, 20]),
      ...(steps[0]!.type === 'Leave' && { client: 1 + this.#random.below(USERS.length) }),
    }
  }

  #reading(): Omit<Reading, 'room'> & {
    readonly forMs: number | undefined
    readonly atMs: number
  } {
    return {
      atMs: Math.floor(STORM_MS * this.#random.next() ** 2),
      kind: this.#pick(['head', 'own', 'online', 'follow', 'follow', 'follow', 'read'] as const),
      position: this.#pick([{}, {}, { last: 0 }, { last: 3 }, { after: 2 }, { after: 1e6 }]),
      pauseMs: this.#pick([0, 0, 30, 3_000]),
      forMs: this.#pick([undefined, undefined, undefined, 3, 5_000]),
    }
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)] as T
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#simulation.cluster.world.after(ms, resolve))
  }
}

interface Place {
  readonly atMs: number
  readonly room: string
  readonly client: number
}

function post(count: number, padding = 0): Step {
  return { type: 'Post', count, padding }
}
