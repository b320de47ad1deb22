/**
 * Collections, streams, indexes and tasks under node, network and store faults, deploys and purges.
 *
 * | File | Job |
 * |---|---|
 * | `app-data-model.ts` | What an entity should hold, and what a read should return |
 * | `app-data-history.ts` | Which transactions were applied, and in which order |
 * | `app-data-steps.ts` | Checks what a transaction sees |
 * | `app-data-tasks.ts` | Checks attempts and their commits |
 * | `app-data-readers.ts` | Checks what clients see |
 * | `app-data-store.ts` | Checks the store after every write |
 * | `app-data-races.ts` | Produces rare interleavings |
 */
import assert from 'node:assert/strict'
import type { NodeContext } from 'troupe'
import type { Harness } from 'troupe/test'
import type { PlayOptions, Simulation } from 'troupe/testkit/simulator'
import type { App } from '../../packages/troupe/src/api/app.ts'
import { LINK_SETTINGS } from '../../packages/troupe/src/node/running-node.ts'
import type { RawRecord, WorkPage } from '../../packages/troupe/src/client/repair-reports.ts'
import type { Backend } from '../../packages/troupe/src/test/backend.ts'
import { harness, whenAllReady } from '../../packages/troupe/src/test/harness.ts'
import { injectFaults } from '../../packages/troupe/src/test/inject-faults.ts'
import { clusterOptions, virtualBackend } from '../../packages/troupe/src/test/virtual-backend.ts'
import { Timers } from '../../packages/troupe/src/timers.ts'
import { checkSimulation } from '../kits/simulator.ts'
import { type Release, releaseOf } from './app-data-entities.ts'
import { History } from './app-data-history.ts'
import { STREAMS } from './app-data-model.ts'
import { playRaces } from './app-data-races.ts'
import { type Reader, readStream, search } from './app-data-readers.ts'
import type { Outside, Step } from './app-data-steps.ts'
import { CheckedStore } from './app-data-store.ts'
import { Tasks } from './app-data-tasks.ts'
import {
  BOXES,
  BUSY_BOXES,
  type Call,
  type Purge,
  QUIET_BOXES,
  Workload,
} from './app-data-workload.ts'
import { arbiter } from './seeds.ts'

const STORM_MS = 30_000
/** So that several failovers fit into the storm. */
const QUICK_FAILOVER = { acceptablePauseMs: 2_000, stableAfterMs: 2_000, stallLimitMs: 1_500 }
/** Long enough for the other nodes to replace a paused one, and too short for its tasks to renew their lease. */
const FREEZE_MS = 11_000

/** Returns how often each situation of interest was reached. */
export async function simulateData(options: PlayOptions): Promise<Record<string, number>> {
  const reached: Record<string, number> = {}
  await checkSimulation(
    'app-data',
    {
      ...clusterOptions({}),
      arbiter,
      settings: { ...LINK_SETTINGS, ...QUICK_FAILOVER },
      virtualTimeMax: '3d',
      ...options,
    },
    (simulation) => new Run(simulation, reached).play(),
  )
  return reached
}

/** `Calm` has only deploys and a slow store. `Takeover` has one long pause or crash, without faults that would delay the failover. */
type Scenario = 'Calm' | 'Takeover' | 'Faults'
const SCENARIOS: readonly Scenario[] = ['Calm', 'Faults', 'Takeover', 'Faults']

/** What the owner does after a long pause, or what it leaves unfinished when it crashes. */
const DEPOSED = ['TaskReads', 'CallWrites', 'LeavesTask', 'LeavesErasure', 'CallReads'] as const
type Deposed = (typeof DEPOSED)[number]

class Run {
  readonly #simulation: Simulation
  readonly #workload: Workload
  readonly #scenario: Scenario
  readonly #history: History
  readonly #tasks: Tasks
  readonly #store: CheckedStore
  /** Of the nodes that start now. */
  #release: Release
  #backend!: Backend
  #app!: Harness<ReturnType<typeof releaseOf>['entities']>
  /** Calls whose caller was told that they threw. */
  readonly #refused: number[] = []
  /** Each of these steps harms one node, and not also those that retry its call. */
  readonly #armed = new Set<'Freeze' | 'Crash'>()
  readonly #pending: Promise<unknown>[] = []

  constructor(simulation: Simulation, reached: Record<string, number>) {
    const fail = (error: unknown) => simulation.cluster.world.background(Promise.reject(error))
    this.#simulation = simulation
    this.#workload = new Workload(simulation.random('data'), STORM_MS)
    this.#scenario = SCENARIOS[simulation.seed % SCENARIOS.length]!
    this.#history = new History(reached)
    this.#tasks = new Tasks(this.#history, this.#scenario === 'Calm', fail)
    this.#store = new CheckedStore(this.#history, fail)
    this.#release = this.#workload.pick([1, 1, 2])
  }

  async play(): Promise<void> {
    const workload = this.#workload
    const releases = ([1, 2] as const).map((each) => releaseOf(each, (node) => this.#outside(node)))
    const entities = () => releases[this.#release - 1]!.entities
    const app = {
      ...releases[0],
      workConcurrency: workload.pick([2, 256]),
      get entities() {
        return entities()
      },
    } as unknown as App
    const sharding = { shards: 6, ...workload.pick([{}, {}, { passivateAfterMs: 1_000 }]) }
    const { cluster } = this.#simulation
    this.#backend = await virtualBackend(app, cluster, this.#store.forNodes, { sharding })
    await whenAllReady(this.#backend)
    this.#app = harness(app, this.#backend) as never

    await Promise.all(BOXES.map((box) => this.#call(workload.filling(box))))
    await this.#storm()
    await this.#settle()
    await playRaces({
      store: this.#store,
      workload,
      call: (box, steps, signal) => this.#call(workload.call(box, steps), signal),
      sleep: (ms) => this.#simulation.clock.advance(ms),
    })
    await this.#finishWork()
    await this.#checkEverything()
    await this.#deleteEverything()
  }

  async #storm(): Promise<void> {
    const simulation = this.#simulation
    const { clock } = simulation
    const scenario = this.#scenario
    const workload = this.#workload
    const many = <T>(length: number, draw: () => T): T[] => Array.from({ length }, draw)
    const each = <T extends { atMs: number }>(
      name: string,
      operations: readonly T[],
      act: (operation: T) => Promise<unknown>,
    ) =>
      simulation
        .workload(name, operations)
        .map((operation) => clock.advance(operation.atMs).then(() => act(operation)))

    const long = simulation.seed % 3 === 0 ? [workload.longStream(simulation.seed / 3)] : []
    const calls = [
      ...many(30, () => workload.burst()),
      ...many(8, () => workload.task()),
      ...long.map((stream) => stream.calls),
    ].flat()
    const reads = [...many(24, () => workload.streamRead(calls)), ...long.flatMap((s) => s.reads)]
    const purges = many(workload.pick([0, 1, 2]), (): Purge => {
      const { box, atMs } = workload.pick(calls)
      return { box, atMs, node: workload.pick([0, 1, 2]) }
    }).concat(long.flatMap((stream) => stream.purges))
    const traps = many(scenario === 'Calm' ? 0 : 1, () => ({
      deposed: DEPOSED[(simulation.seed >> 2) % DEPOSED.length]!,
      box: workload.pick(scenario === 'Faults' ? BUSY_BOXES : QUIET_BOXES),
      atMs: workload.time() / 2,
    }))
    const [latencies, latencyMs] = [simulation.random('latency'), workload.pick([0, 4, 40, 300])]
    if (latencyMs > 0) this.#store.delay = () => clock.advance(latencyMs * latencies.next() ** 3)
    const kinds = ['Partition', 'OneWayCut', 'Slow', 'BreakLinks', 'Crash', 'Pause'] as const
    await Promise.all([
      scenario === 'Faults' &&
        injectFaults(simulation, this.#backend, { kinds, duration: STORM_MS }, 1),
      scenario !== 'Takeover' && this.#deploys(),
      ...each('calls', calls, (call) => this.#call(call)),
      ...each('reads', reads, (read) => readStream(this.#reader(read.node), read)),
      ...each(
        'searches',
        many(24, () => workload.search()),
        (query) => search(this.#reader(query.node), query),
      ),
      ...each('purges', purges, ({ box, node }) => this.#purge(box, node)),
      ...each('traps', traps, ({ box, deposed }) =>
        scenario === 'Faults' ? this.#crashTrap(box) : this.#takeover(box, deposed),
      ),
    ])
    await Promise.all(this.#pending)
    this.#armed.clear()
    this.#store.delay = undefined
  }

  /** Rolls out the other release, and may roll it back and out again, on all nodes or on some. */
  async #deploys(): Promise<void> {
    const workload = this.#workload
    const [old, other] = [this.#release, (3 - this.#release) as Release]
    const all = (release: Release) => [0, 1, 2].map((node) => ({ node, release }))
    const one = (release: Release) => [{ node: workload.pick([0, 1, 2]), release }]
    const restarts = workload.pick([
      this.#scenario === 'Calm' ? [...all(old), ...all(old)] : [],
      all(other),
      [...all(other), ...one(old)],
      [...one(other), ...all(old)],
      [...all(other), ...all(old), ...all(other)],
    ])
    const planned = restarts.map((restart) => ({
      ...restart,
      call: workload.call(workload.pick(QUIET_BOXES), [workload.paint()]),
    }))
    for (const restart of this.#simulation.workload('restarts', planned)) {
      await this.#simulation.clock.advance(STORM_MS / (restarts.length + 2))
      await this.#restart(restart.node, restart.release)
      if (this.#scenario === 'Calm') await whenAllReady(this.#backend)
      // The only write of this box for a long time, perhaps by a release without the new index.
      this.#pending.push(this.#call(restart.call))
    }
  }

  /** A graceful leave, and a start with this release. */
  async #restart(index: number, release: Release): Promise<void> {
    const node = this.#simulation.nodes[index]!
    if (node.isRunning)
      await node.whileRunning(node.system.terminate('deploy')).catch(unlessUnavailable)
    this.#release = release
    await node.restart().catch(unlessUnavailable)
  }

  /** Brings all nodes to one release. */
  async #settle(): Promise<void> {
    const { clock, cluster } = this.#simulation
    await clock.until(() => cluster.isFormed(), '5m')
    await whenAllReady(this.#backend)
    // The fill of a new index would activate the entities that were left behind.
    const release =
      this.#scenario === 'Takeover' ? this.#release : this.#workload.pick([this.#release, 2])
    for (const [node, machine] of this.#backend.machines.entries()) {
      const isCurrent = machine.node?.caller.type('box').definition.indexes.size === release
      if (isCurrent) continue
      await this.#restart(node, release)
      await whenAllReady(this.#backend)
    }
    this.#release = release
    await this.#finishWork()
  }

  /** Without faults, all tasks end and all hidden rows are erased, although no call comes. */
  async #finishWork(): Promise<void> {
    await this.#eventually(async () => {
      const tasks = BOXES.flatMap((box) => {
        const contents = this.#history.versionsOf(box).at(-1)?.contents
        return contents ? this.#tasks.unfinished(contents).map((task) => `${box}: ${task}`) : []
      })
      if (tasks.length > 0) return `tasks have not ended: ${tasks.join(', ')}`
      const list = { action: 'List', query: { isFailing: false } } as const
      const [work] = ((await this.#backend.machines[0]!.node!.repair(list)) as WorkPage).work
      if (work !== undefined) return `work is still listed: ${JSON.stringify(work)}`
      const [row] = this.#store.garbage
      if (row !== undefined) return `hidden rows were not erased: ${row}`
      for (const index of (['byColor', 'bySize'] as const).slice(0, this.#release)) {
        const code = await search(this.#reader(0), { query: { index, prefix: [] }, pauseMs: 0 })
        if (code !== undefined) return `find ${index} still fails with ${code}`
      }
      return undefined
    })
  }

  async #checkEverything(): Promise<void> {
    for (const box of BOXES) {
      const isAnswered = await this.#call(this.#workload.call(box, [{ type: 'ReadAll' }]))
      assert.ok(isAnswered, `box ${box} does not reply after the faults`)
      for (const name of STREAMS) {
        const code = await readStream(this.#reader(1), { box, name, position: {}, pauseMs: 0 })
        assert.equal(code, undefined, `stream ${name} of box ${box} cannot be read`)
      }
    }
    for (const op of this.#refused)
      assert.ok(!this.#history.appliedFor(`call ${op}`), `call ${op} threw and was applied`)
  }

  async #deleteEverything(): Promise<void> {
    await Promise.all(
      BOXES.map((box) => this.#call(this.#workload.call(box, [{ type: 'Remove' }]))),
    )
    await this.#eventually(async () => this.#store.garbage[0] && 'a deleted box still has rows')
    // The record keeps call ids for a day, which takes as long to simulate as the rest.
    if (this.#simulation.seed % 7 !== 1) return
    await this.#backend.skip(25 * 3_600_000)
    await this.#eventually(() => this.#store.left(), 90_000)
  }

  /** Lets time pass until `problem` finds none. */
  async #eventually(problem: () => Promise<string | undefined>, stepMs = 3_000): Promise<void> {
    const { clock } = this.#simulation
    // After one failover, work must not wait until an expiring receipt activates its entity.
    const isPrompt = this.#scenario === 'Takeover' && stepMs < 60_000
    const deadline = clock.now + (isPrompt ? 120_000 : 1_800_000)
    for (let found, ms = stepMs; (found = await problem()) !== undefined; ms *= 1.5) {
      assert.ok(clock.now < deadline, found)
      await this.#backend.skip(ms)
    }
  }

  /** Whether the caller has learned the outcome. */
  async #call({ op, box, node, steps }: Call, signal?: AbortSignal): Promise<boolean> {
    const history = this.#history
    const { client } = node === undefined ? this.#app : this.#app.nodes[node]!
    let id: number
    try {
      id = await client.box(box, { signal }).run(op, steps)
      history.count('confirmed')
    } catch (error) {
      if (signal?.aborted) return false
      if ((error as { code?: string }).code !== 'THROWN') {
        if (this.#scenario === 'Calm' && node === undefined && !history.purged.has(box)) throw error
        unlessUnavailable(error)
        history.count('unknown outcome')
        return false
      }
      id = Number((error as Error).message)
      this.#refused.push(op)
    }
    const execution = history.at(id)!
    assert.equal(execution.cause, `call ${op}`, `call ${op} got the reply of another`)
    history.reported(execution)
    return true
  }

  /** Crashes the owner around a write. */
  async #crashTrap(box: string): Promise<void> {
    const { steps } = this.#workload.filling(box)
    this.#armed.add('Crash')
    await this.#call(this.#workload.call(box, [{ type: 'Crash' }, ...steps]))
  }

  /** A transaction goes on after another node has taken over its entity. One of them reads, and the other writes. */
  async #takeover(box: string, deposed: Deposed): Promise<void> {
    const { clock } = this.#simulation
    const workload = this.#workload
    const owner = await this.#app.inspect('box', box)
    // A caller on the same node gets its reply without the network.
    const node = this.#app.nodes.findIndex(({ name }) => name === owner.node)
    if (deposed === 'LeavesTask' || deposed === 'LeavesErasure')
      return await this.#abandon(box, node, deposed)
    const [read, write] = [[{ type: 'ReadAll' }] as const, workload.filling(box).steps]
    const frozen: Step[] = [{ type: 'Freeze' }, ...(deposed === 'CallWrites' ? write : read)]
    const successor = (afterMs: number, steps: readonly Step[]) =>
      clock.advance(afterMs).then(() => this.#call(workload.call(box, steps, 0, (node + 1) % 3)))
    this.#armed.add('Freeze')
    await Promise.all([
      this.#call(
        workload.call(box, deposed === 'TaskReads' ? [workload.reader(frozen)] : frozen, 0, node),
      ),
      successor(FREEZE_MS - 1_000, deposed === 'CallWrites' ? read : write),
      successor(FREEZE_MS + 900, read),
    ])
  }

  /** The owner crashes right after its reply, and no call activates the entity again. */
  async #abandon(box: string, index: number, deposed: Deposed): Promise<void> {
    const workload = this.#workload
    const node = this.#simulation.nodes[index]!
    const steps: Step[] =
      deposed === 'LeavesTask'
        ? [workload.reader([{ type: 'Sleep', ms: 1_000 }])]
        : [{ type: 'Trim', name: 'log', keep: 0 }]
    await this.#call(workload.call(box, [{ type: 'Append', name: 'log', count: 130, length: 0 }]))
    await this.#call(workload.call(box, steps, 0, index))
    if (deposed === 'LeavesTask') await this.#simulation.clock.advance(800)
    this.#history.count(deposed === 'LeavesTask' ? 'task left behind' : 'erasure left behind')
    await node.restart()
  }

  #outside({ name, system }: NodeContext): Outside {
    const timers = new Timers(system)
    const { nodes, clock, network } = this.#simulation
    const node = nodes.find((each) => each.name === name)!
    return {
      history: this.#history,
      tasks: this.#tasks,
      sleep: (ms) => new Promise((resolve) => void timers.after(ms, resolve)),
      freeze: () => {
        if (!this.#armed.delete('Freeze')) return
        // After the pause it must not hear at once that it was removed.
        const [resume, reconnect] = [
          node.pause(),
          network.isolate(
            node,
            nodes.filter((each) => each !== node),
          ),
        ]
        const thaw = clock.advance(FREEZE_MS).then(resume)
        this.#pending.push(thaw.then(() => clock.advance(1_000)).then(reconnect))
      },
      crashSoon: () => {
        if (!this.#armed.delete('Crash')) return
        const crash = clock.advance(this.#workload.pick([0.2, 0.7, 3])).then(() => node.crash())
        const start = () => node.restart().catch(unlessUnavailable)
        this.#pending.push(crash.then(() => clock.advance(2_000)).then(start))
      },
    }
  }

  async #purge(box: string, index: number): Promise<void> {
    const machine = this.#backend.machines[index]!
    const { node } = machine
    if (node === undefined) return
    const purge = async (): Promise<void> => {
      const { generation } = (await node.repair({
        action: 'Record',
        type: 'box',
        id: box,
      })) as RawRecord
      this.#history.purged.add(box)
      await node.repair({ action: 'Purge', type: 'box', id: box, generation })
    }
    await machine.whileRunning(purge()).catch((error: { code?: string }) => {
      if (!/^(NOT_FOUND|REPAIR_REFUSED|STATE_UNREADABLE)$/.test(error.code ?? ''))
        unlessUnavailable(error)
    })
  }

  #reader(node: number): Reader {
    return {
      history: this.#history,
      boxes: this.#app.nodes[node]!.client.box as unknown as Reader['boxes'],
      sleep: (ms) => this.#simulation.clock.advance(ms),
    }
  }
}

function unlessUnavailable(error: unknown): void {
  const { code = '' } = error as { code?: string }
  if (!/^(NODE_STOPPED|NODE_IS_DOWN|CALL_TIMED_OUT|CALL_EXPIRED|METHOD_TIMED_OUT)$/.test(code))
    throw error
}
