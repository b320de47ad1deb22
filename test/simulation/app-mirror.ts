/** Compares each replica of two mirrors with the store, while faults, restarts, purges and deploys overlap. */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import { type NodeContext, writeMajority } from 'troupe'
import type { Harness } from 'troupe/test'
import type { PlayOptions, Simulation } from 'troupe/testkit/simulator'
import type { VersionedMap } from '../../packages/crdt/src/versioned-map.ts'
import type { App } from '../../packages/troupe/src/api/app.ts'
import type { RawRecord } from '../../packages/troupe/src/client/repair-reports.ts'
import { LINK_SETTINGS } from '../../packages/troupe/src/node/running-node.ts'
import type { Backend, Machine } from '../../packages/troupe/src/test/backend.ts'
import { harness, whenAllReady } from '../../packages/troupe/src/test/harness.ts'
import { injectFaults } from '../../packages/troupe/src/test/inject-faults.ts'
import { Invariants } from '../../packages/troupe/src/test/invariants.ts'
import {
  clusterOptions,
  unlessCrashed,
  virtualBackend,
} from '../../packages/troupe/src/test/virtual-backend.ts'
import { checkSimulation } from '../kits/simulator.ts'
import { limitMirrors } from '../troupe/app/lots.ts'
import {
  BUSY_IDS,
  type Functions,
  IDS,
  METHODS,
  type MirrorName,
  MIRRORS,
  QUIET_IDS,
  RecordingStore,
  releaseOf,
  RELEASES,
} from './app-mirror-model.ts'
import { arbiter } from './seeds.ts'

const ROUNDS = 2
const STORM_MS = 25_000
/** So that several failovers fit into a storm. */
const QUICK_FAILOVER = { acceptablePauseMs: 2_000, stableAfterMs: 2_000, stallLimitMs: 1_500 }
const EVENTS = ['CrashAtCommit', 'LateWrite', 'Purge', 'Rejoin', 'Restart', 'Skew'] as const
/** Limits of the mirrors' memory: room for all entries, and for about three. */
const [ROOMY_BYTES, TIGHT_BYTES] = [2 ** 29, 700]
const MAJORITY = { consistency: writeMajority({ timeoutMs: 1_500 }) }

type Lots = Harness<ReturnType<typeof releaseOf>['entities']>
type Reached = Record<string, number>

/** Returns how often each situation was reached, and the longest waits for equal replicas. */
export async function simulateMirrors(options: PlayOptions): Promise<Reached> {
  const reached: Reached = {}
  await checkSimulation(
    'app-mirror',
    {
      ...clusterOptions({}),
      arbiter,
      settings: { ...LINK_SETTINGS, ...QUICK_FAILOVER },
      virtualTimeMax: '1d',
      ...options,
    },
    (simulation) => new Run(simulation, reached).play(),
  )
  return reached
}

/** One mirror in one process, from its `setup` on. */
interface Replica {
  readonly node: NodeContext
  readonly name: MirrorName
  /** By id: the earliest position in the entity's history that the node may still show. */
  readonly positions: Map<string, number>
  /** By id: the entry at the last check. */
  readonly shown: Map<string, unknown>
  /** What a subscriber has built from `changed`. */
  readonly copy: Map<string, unknown>
}

class Run {
  readonly #simulation: Simulation
  readonly #random: ReturnType<Simulation['random']>
  readonly #reached: Reached
  readonly #store: RecordingStore
  readonly #apps: ReturnType<typeof releaseOf>[]
  /** By node name: the replicas of its latest process. */
  readonly #replicas = new Map<string, Replica[]>()
  /** By id: the position in its history at the last quiet point. */
  readonly #stable = new Map(IDS.map((id) => [id, 0]))
  /** The release that all nodes run at a quiet point. */
  #release: number
  #writer = ''
  #bytesMax = ROOMY_BYTES
  #backend!: Backend
  #t!: Lots

  constructor(simulation: Simulation, reached: Reached) {
    this.#simulation = simulation
    this.#random = simulation.random('mirror')
    this.#reached = reached
    this.#store = new RecordingStore((situation) => this.#count(situation))
    let runs = 0
    const next = () => ++runs
    this.#apps = RELEASES.map((each) =>
      releaseOf(
        each,
        next,
        (node) => this.#setup(node, each),
        (node) => limitMirrors(node, this.#bytesMax),
      ),
    )
    this.#release = this.#pick([0, 1, 2, 2, 3])
  }

  async play(): Promise<void> {
    const app = this.#apps[this.#release] as unknown as App
    const sharding = { shards: 4, ...this.#pick([{}, {}, { passivateAfterMs: 1_000 }]) }
    const { cluster } = this.#simulation
    this.#backend = await virtualBackend(app, cluster, this.#store.forNodes, { sharding })
    this.#backend.store.onWrite = (node) => (this.#writer = node)
    await whenAllReady(this.#backend)
    const invariants = new Invariants(this.#backend.messages)
    const t = (this.#t = harness(app, this.#backend, invariants) as unknown as Lots)
    t.always('a node shows only stored states, and never goes back', () => {
      for (const replica of this.#running) this.#observe(replica)
    })
    await invariants.during(async () => {
      for (let round = 0; round < ROUNDS; round++) {
        await Promise.all(IDS.map((id) => t.client.lot(id, { timeout: '5m' }).bid()))
        await this.#quietPoint()
        const isTight = this.#random.below(3) === 0
        if (isTight) await this.#restartWithoutRoom()
        await this.#storm(round)
        if (isTight) await this.#makeRoom()
        await this.#quietPoint()
        await this.#lastChange()
        if (round === 0 && this.#random.below(2) === 0) await this.#forgetRemovals()
        if (round === 0 && this.#random.below(2) === 0) await this.#removeRecords()
      }
    })
  }

  get #running(): Replica[] {
    return this.#backend.machines.flatMap(({ name, node }) =>
      (this.#replicas.get(name) ?? []).filter((each) => each.node.system === node?.system),
    )
  }

  #setup(node: NodeContext, functions: Functions): void {
    const replicas = (Object.keys(functions) as MirrorName[]).map((name): Replica => {
      return { node, name, positions: new Map(this.#stable), shown: new Map(), copy: new Map() }
    })
    this.#replicas.set(node.name, replicas)
    for (const replica of replicas) {
      const { name, copy } = replica
      this.#checked(() => this.#observe(replica))
      this.#count('setup checked')
      node.data.subscribe(MIRRORS[name], ({ value, changed }) => {
        for (const id of changed.removed) copy.delete(id)
        for (const id of [...changed.added, ...changed.updated])
          copy.set(id, structuredClone(value.get(id)))
        this.#checked(() => assert.deepEqual(copy, new Map(value.entries())))
      })
    }
  }

  #observe({ node, name, positions, shown }: Replica): void {
    if (isOverfull(node, name)) return this.#count('read of an overfull mirror')
    const map = node.data.read(MIRRORS[name])
    for (const id of IDS) {
      const entry = map?.get(id)
      if (shown.has(id) && shown.get(id) === entry) continue
      const from = positions.get(id)!
      const position = this.#store.find(name, id, entry, from)
      if (position < 0) {
        const what = `${JSON.stringify(entry)} for ${id} in ${name}${shown.has(id) ? '' : ' at its setup'}`
        assert.fail(`${node.name} shows ${what}, which is not in ${this.#store.describe(id, from)}`)
      }
      positions.set(id, position)
      shown.set(id, entry)
    }
  }

  async #storm(round: number): Promise<void> {
    const simulation = this.#simulation
    const { record } = this.#backend
    const draw = <T extends object>(name: string, length: number, item: () => T) => {
      const drawn = Array.from({ length }, () => ({
        ...item(),
        atMs: this.#random.below(STORM_MS),
        id: this.#pick(BUSY_IDS),
        node: this.#random.below(simulation.nodes.length),
      }))
      return simulation.workload(`${name} ${round}`, drawn)
    }
    const play = <T extends { atMs: number }>(items: readonly T[], act: (item: T) => unknown) =>
      items.map((item) => simulation.clock.advance(item.atMs).then(() => act(item)))
    const calls = draw('calls', 60, () => ({
      methods: Array.from({ length: this.#pick([1, 1, 3]) }, () => this.#pick(METHODS)),
      syncs: this.#pick([undefined, 'prices', 'cards'] as const),
    }))
    const events = draw('events', 4, () => ({
      type: this.#pick(EVENTS),
      ms: this.#random.below(8_000),
    }))
    const deploys = draw('deploys', this.#pick([0, 1, 2]), () => ({
      release: this.#random.below(RELEASES.length),
      isPartial: this.#random.below(3) === 0,
    }))
    const hasFaults = this.#random.below(4) > 0
    record.faultRounds++
    await Promise.all([
      hasFaults && injectFaults(simulation, this.#backend, { duration: STORM_MS }, round),
      ...play(calls, async ({ node, id, methods, syncs }) => {
        const lot = this.#t.nodes[node]!.client.lot(id, { timeout: '5s' })
        await Promise.all(methods.map((method) => lot[method]().catch(unlessExpected)))
        if (syncs !== undefined) await this.#sync(this.#backend.machines[node]!, syncs, id)
      }),
      ...play(events, ({ type, node, id, ms }) => this.#happen(type, node, id, ms)),
      ...play(deploys, ({ release, isPartial, node }) =>
        this.#deploy(release, isPartial ? this.#backend.machines[node] : undefined),
      ),
    ])
    record.faultRounds--
    this.#store.atWrite = undefined
    await this.#whenFormed()
    const app = this.#apps[this.#release]
    const others = this.#backend.machines.filter(({ release }) => release.app !== (app as unknown))
    if (others.length > 0) await this.#t.deploy(app!, { nodes: others.map(({ name }) => name) })
  }

  async #happen(type: (typeof EVENTS)[number], index: number, id: string, ms: number) {
    const { clock, nodes } = this.#simulation
    const { machines } = this.#backend
    const machine = machines[index]!
    if (type === 'Purge') return await this.#purge(machine, id)
    if (type === 'Skew') {
      nodes[index]!.wall.jump(10 * ms - 40_000)
      this.#count('skewed clock')
      await clock.advance(STORM_MS / 2)
      return nodes[index]!.wall.jump(40_000 - 10 * ms)
    }
    if (type === 'LateWrite') this.#store.atWrite = 'Hold'
    if (type === 'CrashAtCommit') this.#store.atWrite = () => this.#crashWriter()
    if (type === 'Rejoin' && machine.node !== undefined) {
      await machine.whileRunning(machine.node.system.terminate('SIGTERM')).catch(unlessCrashed)
      this.#count('left and joined')
    }
    if (type === 'Restart') {
      for (const each of machines) each.crash()
      this.#count('full restart')
    }
    await clock.advance(ms)
    if (type === 'LateWrite') return await this.#store.land()
    if (type === 'CrashAtCommit') this.#store.atWrite = undefined
    await this.#startStopped()
  }

  #crashWriter(): void {
    this.#backend.machines.find(({ name }) => name === this.#writer)!.crash()
    this.#count('crash at a commit')
  }

  async #deploy(release: number, only: Machine | undefined): Promise<void> {
    const [before, after] = [RELEASES[this.#release]!, RELEASES[release]!]
    for (const name of ['prices', 'cards'] as const) {
      if (before[name] === after[name]) continue
      const change = before[name] && after[name] ? 'changed' : after[name] ? 'added' : 'dropped'
      this.#count(`${only ? 'partly ' : ''}${change} by a deploy`)
    }
    if (only === undefined) this.#release = release
    await this.#t.deploy(this.#apps[release]!, only && { nodes: [only.name] })
  }

  async #purge(machine: Machine, id: string): Promise<void> {
    const { node } = machine
    if (node === undefined) return
    const purge = async () => {
      const { generation } = (await node.repair({ action: 'Record', type: 'lot', id })) as RawRecord
      await node.repair({ action: 'Purge', type: 'lot', id, generation })
      this.#count('purged')
    }
    await machine.whileRunning(purge()).catch(unlessExpected)
  }

  async #sync(machine: Machine, name: MirrorName, id: string): Promise<void> {
    const { machines } = this.#backend
    const { node } = machine
    if (!this.#running.some((each) => each.node.system === node?.system && each.name === name))
      return
    const members = () => node!.cluster.state.members.filter(({ status }) => status === 'Up').length
    const [from, before] = [this.#store.positionOf(id), machines.map((each) => each.node)]
    const membersBefore = members()
    const synced = MIRRORS[name].sync(node!, id, MAJORITY)
    const isConfirmed = await machine.whileRunning(synced).catch(unlessExpected)
    this.#count(`sync ${isConfirmed ?? 'rejected'}`)
    if (isConfirmed !== true) return
    // A process that has started or ended since may have confirmed the entry.
    const holders = machines.filter(
      (each, i) =>
        each.node === undefined ||
        each.node !== before[i] ||
        isOverfull(each.node, name) ||
        this.#store.find(name, id, each.node.data.read(MIRRORS[name])?.get(id), from) >= 0,
    )
    assert.ok(
      holders.length > Math.min(membersBefore, members()) / 2,
      `${machine.name} has synced ${id} in ${name}, but only [${holders.map((each) => each.name).join()}] show ${this.#store.describe(id, from)}`,
    )
  }

  /** One change meets a fault, and neither a later call nor the start of a node helps to repair its entry. */
  async #lastChange(): Promise<void> {
    const { clock } = this.#simulation
    const fault = this.#pick(['CrashAtCommit', 'LateWrite', 'Purge'] as const)
    const id = this.#pick(QUIET_IDS)
    const lot = this.#t.nodes[0]!.client.lot
    await lot(id, { timeout: '5m' }).bid()
    // Let the scans that the storm has caused end.
    await this.#quietPoint()
    if (fault === 'Purge') await this.#purge(this.#backend.machines[0]!, id)
    else {
      this.#store.atWrite = fault === 'LateWrite' ? 'Hold' : () => this.#crashWriter()
      const method = this.#pick(['bid', 'close', 'remove'] as const)
      await lot(id, { timeout: '10ms' })[method]().catch(unlessExpected)
      await clock.advance(2_000)
      this.#store.atWrite = undefined
    }
    await this.#quietPoint()
    await this.#whenFormed()
  }

  async #restartWithoutRoom(): Promise<void> {
    this.#bytesMax = TIGHT_BYTES
    for (const each of this.#backend.machines) each.crash()
    await this.#whenFormed()
  }

  async #makeRoom(): Promise<void> {
    this.#bytesMax = ROOMY_BYTES
    for (const { node } of this.#running) limitMirrors(node, ROOMY_BYTES)
    const isReadable = () => !this.#running.some(({ node, name }) => isOverfull(node, name))
    if (!isReadable()) this.#count('overfull mirror repaired')
    await this.#t.clock.until(isReadable, '11m', 'readable mirrors')
  }

  /** One node misses a removal, which is over an hour old when the node returns. All forget it only afterwards. */
  async #forgetRemovals(): Promise<void> {
    const t = this.#t
    const { clock, nodes } = this.#simulation
    const id = this.#pick(QUIET_IDS)
    await t.client.lot(id, { timeout: '5m' }).bid()
    await this.#quietPoint()
    const { node: owner } = await t.inspect('lot', id)
    const names = t.nodes.map(({ name }) => name)
    t.network.partition([this.#pick(names.filter((name) => name !== owner))])
    await t.nodes[names.indexOf(owner!)]!.client.lot(id, { timeout: '1s' })
      .close()
      .catch(unlessExpected)
    await clock.advance(200)
    // Without the store, the arbiter evicts no node.
    t.store.cutOff(names)
    for (const node of nodes) node.wall.jump(80 * 60_000)
    await clock.advance(this.#pick([1_000, 11 * 60_000]))
    t.network.heal()
    await clock.advance(5_000)
    t.store.heal()
    await clock.advance(30_000)
    await this.#whenFormed()
    await this.#quietPoint()
    const isKept = ({ node, name }: Replica) =>
      (node.data.read(MIRRORS[name]) as VersionedMap<unknown> | undefined)?.versionOf(id) !==
      undefined
    const before = this.#running.filter(isKept).length
    for (let i = 0; i < 3; i++) await t.clock.advance('5m').then(() => clock.advance(3_000))
    if (this.#running.filter(isKept).length < before) this.#count('removal forgotten')
  }

  /** A deleted entity's record is removed once its receipts have expired. Its revisions then start again. */
  async #removeRecords(): Promise<void> {
    await Promise.all(BUSY_IDS.map((id) => this.#t.client.lot(id, { timeout: '5m' }).remove()))
    await this.#t.clock.advance('12m')
  }

  async #quietPoint(): Promise<void> {
    const t = this.#t
    const startedAt = this.#simulation.cluster.world.now
    await this.#store.land()
    // Only a periodic scan finds a write that has landed after its writer gave up, and `settled` cannot know of it.
    const wasLate = this.#store.hasLateWrite
    this.#store.hasLateWrite = false
    if (wasLate) await t.clock.until(() => this.#differences().length === 0, '11m').catch(() => {})
    await t.settled()
    assert.deepEqual(this.#differences(), [])
    const figure = `slowest convergence${wasLate ? ' after a late write' : ''}, ms`
    const ms = Math.ceil(this.#simulation.cluster.world.now - startedAt)
    this.#reached[figure] = Math.max(this.#reached[figure] ?? 0, ms)
    for (const id of IDS) this.#stable.set(id, this.#store.positionOf(id))
    const isCopied = ({ node, name, copy }: Replica) =>
      isDeepStrictEqual(copy, new Map(node.data.read(MIRRORS[name])?.entries()))
    await t.clock.until(() => this.#running.every(isCopied), '5s', 'copies equal to their maps')
    if (this.#running.length > 0) this.#count('replicas compared')
  }

  #differences(): string[] {
    return this.#running.flatMap(({ node, name }) =>
      IDS.flatMap((id) => {
        const shown = node.data.read(MIRRORS[name])?.get(id)
        const stored = this.#store.entryOf(id, RELEASES[this.#release]![name]!)
        if (isDeepStrictEqual(shown, stored)) return []
        return `${node.name} shows ${JSON.stringify(shown)} for ${id} in ${name}, and not ${JSON.stringify(stored)}`
      }),
    )
  }

  async #startStopped(): Promise<void> {
    const stopped = this.#simulation.nodes.filter(({ isRunning }) => !isRunning)
    await Promise.all(stopped.map((node) => node.start().catch(unlessCrashed)))
  }

  async #whenFormed(): Promise<void> {
    const { clock, cluster } = this.#simulation
    await this.#startStopped()
    await clock.until(() => cluster.isFormed(), '5m', 'a cluster of all nodes')
    await whenAllReady(this.#backend)
  }

  /** Fails the run from a callback whose errors the node would only log. */
  #checked(check: () => void): void {
    try {
      check()
    } catch (error) {
      this.#simulation.cluster.world.background(Promise.reject(error))
    }
  }

  #pick<const T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)]!
  }

  #count(situation: string): void {
    this.#reached[situation] = (this.#reached[situation] ?? 0) + 1
  }
}

const EXPECTED =
  /^(REFUSED|NODE_STOPPED|NODE_IS_DOWN|CALL_TIMED_OUT|CALL_EXPIRED|STORE_UNAVAILABLE|STATE_UNREADABLE|NOT_FOUND|REPAIR_REFUSED|VALUE_TOO_LARGE)$/

function isOverfull({ data }: NodeContext, name: MirrorName): boolean {
  try {
    data.read(MIRRORS[name])
    return false
  } catch (error) {
    if ((error as { code?: string }).code === 'NOT_COMPLETE') return true
    throw error
  }
}

function unlessExpected(error: unknown): undefined {
  if (!EXPECTED.test((error as { code?: string }).code ?? '')) throw error
}
