/**
 * Checks each reply of the replicator against the replicas. Every node reads and writes at every level, from the first
 * instruction of its app to the last phase of its shutdown.
 */
import assert from 'node:assert/strict'
import { timerTask } from '@troupe/actor/spi'
import { replicatorOf } from '@troupe/replicator/spi'
import { actor, type App, Behaviors, defineApp, type NodeContext } from 'troupe'
import { SHUTDOWN_PHASES } from 'troupe/actor'
import type { GSet } from 'troupe/crdt'
import { memoryStore } from 'troupe/persistence'
import {
  GSetKey,
  LWWMapKey,
  readAll,
  readFrom,
  readMajority,
  type WriteConsistency,
  writeAll,
  writeLocal,
  writeMajority,
  writeTo,
} from 'troupe/replicator'
import type { Simulation } from 'troupe/testkit/simulator'
import { harness, whenAllReady } from '../../packages/troupe/src/test/harness.ts'
import { clusterOptions, virtualBackend } from '../../packages/troupe/src/test/virtual-backend.ts'
import { ignoring } from './replicator-errors.ts'

const KEYS = [GSetKey.create<string>('memory'), GSetKey.create<string>('durable')] as const
const Flags = LWWMapKey.create<string, string>('flags')
/** The time that a reply may take beyond its timeout, for the store. */
const SLACK_MS = 1_000

export const WORLD = {
  ...clusterOptions({ nodes: 4, arbiter: true }, defineApp({ name: 'replies' }) as App),
  virtualTimeMax: '1h' as const,
}

interface Process {
  readonly node: NodeContext
  /** The ids in the key `memory` that this process has confirmed, at any level. */
  readonly confirmed: string[]
  /** The majority writes without a timeout that have not settled. */
  readonly waiting: Set<Promise<void>>
  isAlive(): boolean
}

/** Issues the calls, and records each reply that breaks its promise. */
class Ledger {
  /** The first example of each kind of fault. */
  readonly faults = new Map<string, string>()
  readonly processes: Process[] = []
  /** The ids that a majority has confirmed, by key. */
  readonly majority = new Map<string, string[]>(KEYS.map(({ name }) => [name, []]))
  /** How many replies were checked, by situation. */
  readonly reached = { early: 0, late: 0, refused: 0, reads: 0, waited: 0, unconfirmed: 0 }
  /** True during a full restart, whose first node can hold an older copy. */
  isColdStart = false
  readonly #world: Simulation
  readonly #random: ReturnType<Simulation['random']>
  #ids = 0

  constructor(world: Simulation) {
    this.#world = world
    this.#random = world.random('calls')
  }

  fault(kind: string, example: string): void {
    if (!this.faults.has(kind)) this.faults.set(kind, `${example} at ${this.#world.clock.now} ms`)
  }

  /** Runs one random call, and checks that its reply comes in time. */
  async call(process: Process, timeoutMs = [300, 800, 3_000][this.#random.below(3)]!) {
    const { timers } = process.node.system.platform
    const late = timerTask(() => this.fault('no reply in time', process.node.name))
    const key = KEYS[this.#random.below(2)]!
    const isRead = this.#random.below(3) === 0
    const call = isRead
      ? this.#read(process, key, timeoutMs)
      : this.#timedWrite(process, key, timeoutMs)
    // A call's timeout begins once the durable keys are loaded.
    await Promise.race([call, process.node.data.loading])
    timers.start(late, timeoutMs + SLACK_MS)
    await call
    timers.cancel(late)
  }

  /** Starts a majority write without a timeout now and then. It may fail only on a node that is stopping. */
  startUntimedWrite(process: Process): void {
    const { node, waiting } = process
    if (replicatorOf(node.data).untimedWrites.size > waiting.size)
      this.fault('a write still waits after its reply', node.name)
    if (this.#random.below(3) > 0) return
    const startedAt = this.#world.clock.now
    const confirmed = (type: string): void => {
      if (type !== 'UpdateSuccess') this.fault('an untimed write resolved unconfirmed', type)
      if (this.#world.clock.now - startedAt > 1_000) this.reached.waited++
    }
    const failed = (error: unknown): void => {
      ignoring('NOT_CONFIRMED')(error)
      this.reached.unconfirmed++
      if (node.system.coordinatedShutdown.reason === undefined && !node.cluster.isShutDown)
        this.fault('an untimed write failed on a running node', node.name)
    }
    const write = this.#write(process, KEYS[this.#random.below(2)]!, writeMajority())
      .then(confirmed, failed)
      .finally(() => waiting.delete(write))
    waiting.add(write)
  }

  #timedWrite(process: Process, key: (typeof KEYS)[number], timeoutMs: number) {
    const wait = { timeoutMs }
    const levels = [writeLocal, writeTo(2, wait), writeMajority(wait), writeAll(wait)]
    return this.#write(process, key, levels[this.#random.below(levels.length)]!)
  }

  /** Returns the type of the reply. */
  async #write(process: Process, key: (typeof KEYS)[number], consistency: WriteConsistency) {
    const { data, name, system, cluster } = process.node
    // An update that changes nothing must confirm the value that it saw.
    const repeated = key.name === 'memory' && this.#random.below(3) === 0
    const id =
      (repeated && process.confirmed.at(-1 - this.#random.below(20))) || `${name}${this.#ids++}`
    const [before, isEarly] = [this.#members(), cluster.selfMember?.status !== 'Up']
    const { type } = await data.update(key, (set) => set.has(id) || set.add(id), { consistency })
    if (type !== 'UpdateSuccess') {
      this.reached.refused++
      return type
    }
    if (system.coordinatedShutdown.reason !== undefined) this.reached.late++
    else if (isEarly && consistency.type !== 'WriteLocal') this.reached.early++
    const members = this.#members().filter((each) => before.includes(each))
    const holders = this.processes.filter((each) => holds(each, key.name, id))
    const isKept = {
      WriteLocal: holders.includes(process),
      WriteTo: holders.length >= 2,
      WriteMajority: holders.length > members.length / 2,
      WriteAll: members.every((each) => holders.includes(each)),
    }[consistency.type]
    const example = `${consistency.type} of ${id} is on ${holders.length} of ${members.length}`
    if (!isKept) this.fault('too few replicas hold a confirmed write', example)
    if (key.name === 'memory') process.confirmed.push(id)
    const isMajority = consistency.type === 'WriteMajority' || consistency.type === 'WriteAll'
    if (isMajority) this.majority.get(key.name)!.push(id)
    return type
  }

  async #read({ node }: Process, key: (typeof KEYS)[number], timeoutMs: number) {
    const wait = { timeoutMs }
    const consistency = [readFrom(2, wait), readMajority(wait), readAll(wait)][
      this.#random.below(3)
    ]!
    const isChecked = !this.isColdStart && consistency.type !== 'ReadFrom'
    const earlier = isChecked ? [...this.majority.get(key.name)!] : []
    const reply = await node.data.get(key, { consistency }).catch(ignoring('READ_FAILED'))
    if (reply === undefined || earlier.length === 0) return
    this.reached.reads++
    const missed = earlier.find((id) => reply.type !== 'GetSuccess' || !reply.value.has(id))
    if (missed !== undefined)
      this.fault('a read missed a majority write', `${consistency.type} on ${node.name}: ${missed}`)
  }

  /** The processes that are voting members in the view of every running node that has joined. */
  #members(): Process[] {
    const votes = ({ status }: { status: string }) => status === 'Up' || status === 'Leaving'
    const views = this.processes
      .filter((each) => each.isAlive() && !each.node.cluster.isShutDown)
      .filter(({ node }) => node.cluster.selfMember && node.cluster.selfMember.status !== 'Joining')
      .map(({ node }) => node.cluster.state.members.filter(votes))
    return this.processes.filter(
      ({ node: { cluster } }) =>
        views.length > 0 &&
        views.every((view) => view.some(({ node }) => node.uid === cluster.self.uid)),
    )
  }
}

/** Looks into the table, because `data.read` would restore a stored key. */
function holds({ node }: Process, key: string, id: string): boolean {
  return (
    (replicatorOf(node.data).table.find(key)?.value as GSet<string> | undefined)?.has(id) === true
  )
}

function appOf(ledger: Ledger, world: Simulation): App {
  const random = world.random('app')
  const processOf = ({ system }: NodeContext) =>
    ledger.processes.find(({ node }) => node.system === system)!
  const burst = (node: NodeContext, timeoutMs?: number) =>
    Promise.all([1, 2, 3].map(() => ledger.call(processOf(node), timeoutMs)))
  const checkPhase = ({ data, name }: NodeContext) => {
    if (!data.isComplete) ledger.fault('app code ran before the sync', name)
  }
  return defineApp({
    name: 'replies',
    durableKeys: ['durable'],
    deps: {
      async load(node: NodeContext) {
        const { system, name } = node
        const machine = world.nodes.find((each) => each.name === name)!
        const isAlive = () => machine.isRunning && machine.system === system
        const process: Process = { node, confirmed: [], waiting: new Set(), isAlive }
        ledger.processes.push(process)
        const tick = timerTask(() => {
          void ledger.call(process)
          ledger.startUntimedWrite(process)
          system.platform.timers.start(tick, random.below(400))
        })
        tick.fire()
        for (const phase of SHUTDOWN_PHASES)
          system.coordinatedShutdown.addTask(phase, 'write', () => {
            void burst(node)
            ledger.startUntimedWrite(process)
          })
        const started = burst(node)
        if (random.below(4) === 0) await started
        return { [Symbol.asyncDispose]: async () => void (await burst(node, 800)) }
      },
    },
    actors: [
      actor('writer', (node) => {
        checkPhase(node)
        void burst(node)
        return Behaviors.receiveSignal(() => (void burst(node), Behaviors.same))
      }),
    ],
    async setup(node) {
      checkPhase(node)
      const wait = { timeoutMs: [300, 5_000][random.below(2)]! }
      const isPlain = random.below(2) === 0
      await Promise.all([
        burst(node),
        node.data
          .update(
            Flags,
            (flags) => flags.has('gifts') || flags.put('gifts', 'off'),
            isPlain ? {} : { readFirst: readMajority(wait), consistency: writeMajority(wait) },
          )
          .catch(ignoring('READ_FAILED')),
      ])
    },
  }) as unknown as App
}

export async function repliesAreTrue(world: Simulation) {
  const { cluster, clock } = world
  const ledger = new Ledger(world)
  const app = appOf(ledger, world)
  const backend = await virtualBackend(app, cluster, memoryStore(), {})
  await whenAllReady(backend)
  const t = harness(app, backend)
  const random = world.random('events')
  const alive = () => ledger.processes.filter((each) => each.isAlive())

  async function settle() {
    // An eviction can still follow the end of a cut.
    await clock.advance('4s')
    await clock.until(() => cluster.isFormed(), '3m')
    await whenAllReady(backend)
    await clock.advance(2_000 + random.below(1_000))
  }
  async function turnFlagOn() {
    const consistency = writeAll({ timeoutMs: 5_000 })
    const reply = await t.run(
      t.nodes[0].data.update(Flags, (flags) => flags.put('gifts', 'on'), { consistency }),
    )
    assert.equal(reply.type, 'UpdateSuccess')
  }
  async function leave(name: string) {
    const process = alive().find(({ node }) => node.name === name)!
    await cluster.nodes.find((each) => each.name === name)!.stop()
    if (process.waiting.size > 0) ledger.fault('an untimed write outlived its node', name)
    const lost = process.confirmed.find((id) => !alive().some((each) => holds(each, 'memory', id)))
    if (lost !== undefined) ledger.fault('a graceful leave lost a confirmed write', lost)
  }
  /** Starts a node whose peers are out of reach at first, or far away. */
  async function join(name: string) {
    const kind = random.below(3)
    if (kind === 0) t.network.partition([name])
    if (kind === 1) t.network.delay(20 + random.below(200), [name])
    const healed = clock.advance(random.below(4_000)).then(() => t.network.heal())
    await Promise.all([healed, cluster.nodes.find((each) => each.name === name)!.start()])
  }

  const EVENTS: Record<string, (name: string) => Promise<void>> = {
    async deploy() {
      for (const { name } of t.nodes) {
        await leave(name)
        await join(name)
        await whenAllReady(backend)
      }
    },
    async scale(name) {
      await leave(name)
      await clock.advance(random.below(20_000))
      await join(name)
    },
    async crash(name) {
      t.nodes.find((each) => each.name === name)!.crash()
      await clock.advance(random.below(10_000))
      await join(name)
    },
    async cut(name) {
      t.network.partition([name])
      await clock.advance(random.below(15_000))
      t.network.heal()
    },
    async restart() {
      ledger.isColdStart = true
      for (const node of cluster.nodes) node.crash()
      ledger.majority.set('memory', [])
      await Promise.all(
        cluster.nodes.map((node) => clock.advance(random.below(3_000)).then(() => node.start())),
      )
      await settle()
      ledger.isColdStart = false
      await turnFlagOn()
    },
  }

  await settle()
  await turnFlagOn()
  const kinds = Object.keys(EVENTS)
  const pick = <T>(all: readonly T[]) => all[random.below(all.length)]!
  const plan = ['deploy', pick(kinds), pick(kinds), pick(kinds)].map((kind) => ({
    kind,
    name: pick(t.nodes).name,
  }))
  for (const { kind, name } of world.workload('events', plan)) {
    await EVENTS[kind]!(name)
    const earlier = [...ledger.majority].map(([key, ids]) => [key, [...ids]] as const)
    const waiting = new Set(alive().flatMap((process) => [...process.waiting]))
    await settle()
    for (const process of alive()) {
      if (!process.waiting.isDisjointFrom(waiting))
        ledger.fault('an untimed write waits in a healthy cluster', `after ${kind}`)
      if (process.node.data.read(Flags)?.get('gifts') !== 'on')
        ledger.fault('setup undid a confirmed write', `after ${kind}`)
      for (const [key, ids] of earlier)
        if (!ids.every((id) => holds(process, key, id)))
          ledger.fault('a majority write was lost', `${key} after ${kind}`)
    }
    await turnFlagOn()
  }
  assert.deepEqual(Object.fromEntries(ledger.faults), {})
  return ledger.reached
}
