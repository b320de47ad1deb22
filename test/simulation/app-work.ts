/**
 * Calls, sends and reminders under faults, backlogs, bad handlers, repairs, rollbacks and days of outage.
 *
 * It assembles the parts of `simulateApp` itself, because it also pauses nodes, changes their release,
 * delays the attempts of clients and looks into the store.
 */
import type { Random } from '@troupe/actor'
import assert from 'node:assert/strict'
import { inspect } from 'node:util'
import { memoryStore, type PersistenceStore } from 'troupe/persistence'
import type { Harness } from 'troupe/test'
import type { PlayOptions, Simulation } from 'troupe/testkit/simulator'
import type { App } from '../../packages/troupe/src/api/app.ts'
import type { Attempt } from '../../packages/troupe/src/node/attempt.ts'
import { withMethods } from '../../packages/troupe/src/store/open-store.ts'
import { decodeRecord } from '../../packages/troupe/src/record/record.ts'
import { LINK_SETTINGS } from '../../packages/troupe/src/node/running-node.ts'
import type { Backend } from '../../packages/troupe/src/test/backend.ts'
import { harness, whenAllReady } from '../../packages/troupe/src/test/harness.ts'
import { injectFaults } from '../../packages/troupe/src/test/inject-faults.ts'
import { clusterOptions, virtualBackend } from '../../packages/troupe/src/test/virtual-backend.ts'
import { checkSimulation } from '../kits/simulator.ts'
import {
  type Change,
  type Harm,
  type Job,
  type LedgerState,
  type Place,
  releaseOf,
} from './app-work-entities.ts'
import { Operator } from './app-work-repairs.ts'
import { arbiter } from './seeds.ts'

const LEDGERS = ['0', '1', '2']
const STORM_MS = 60_000
const HOUR_MS = 3_600_000
/** For how long harmful work stays harmful, and how many nodes it may end meanwhile. */
const HARM_MS = 420_000
const HARMS_MAX = 8

/** Returns how often each situation of interest was reached. */
export async function simulateWork(options: PlayOptions): Promise<Record<string, number>> {
  const reached: Record<string, number> = {}
  await checkSimulation(
    'app-work',
    {
      ...clusterOptions({}),
      arbiter,
      settings: LINK_SETTINGS,
      virtualTimeMax: 30 * 24 * HOUR_MS,
      ...options,
    },
    (simulation) => new Run(simulation, reached).play(),
  )
  return reached
}

interface LedgerCall {
  readonly op: number
  readonly atMs: number
  readonly ledger: string
  readonly change: Change
  readonly resultLength: number
  readonly node: number
  /**
   * `Node` calls through one node, and `Client` moves between nodes. `Key` calls twice with one idempotency key.
   * `Late` has its first attempt held in a proxy while its retry is answered; `LateOld` does so without a deadline.
   */
  readonly route: 'Node' | 'Client' | 'Key' | 'Late' | 'LateOld'
  readonly againMs: number
}

interface Restart {
  readonly atMs: number
  readonly node: number
  readonly version: number
}

/** What a caller was told. */
type Answer = { readonly result: unknown } | 'refused' | 'unknown'

class Run {
  readonly #simulation: Simulation
  readonly #random: Random
  readonly #reached: Record<string, number>
  readonly #store = memoryStore()
  readonly #releases = [1, 2].map((version) =>
    releaseOf(version, (node) => ({
      isBroken: (name) => this.#broken.has(name),
      passes: (place) => this.#trip(node, place),
      harm: (op, how) => this.#harm(node, op, how),
    })),
  )
  /** Of the nodes that start now. */
  #version = 1
  #backend!: Backend
  #app!: Harness<ReturnType<typeof releaseOf>['entities']>
  #nextOp = 0
  readonly #broken = new Set<string>()
  /** The next node that passes one of these places crashes so many milliseconds later. */
  readonly #traps = new Map<Place, number>()
  readonly #answers = new Map<number, Answer>()
  readonly #calls: LedgerCall[] = []
  /** By note: its operations, and whether each deletes it. */
  readonly #notes = new Map<string, Map<number, boolean>>()
  readonly #harms = new Map<number, number>()
  /** Attempts that a proxy delivers once more after the outage. */
  readonly #held: (() => Promise<unknown>)[] = []
  /** Every id that was loaded. */
  readonly #loaded = new Set<string>()
  /** Entities with work that was postponed after crashes. That counts as its first attempt. */
  readonly #postponed = new Set<string>()

  constructor(simulation: Simulation, reached: Record<string, number>) {
    this.#simulation = simulation
    this.#random = simulation.random('work')
    this.#reached = reached
  }

  async play(): Promise<void> {
    const entities = () => this.#releases[this.#version - 1]!.entities
    const app = {
      ...this.#releases[0],
      workConcurrency: this.#pick([1, 2, 256]),
      get entities() {
        return entities()
      },
    } as unknown as App
    const sharding = this.#pick([{}, {}, { passivateAfterMs: 1_000 }, { mailboxCapacity: 4 }])
    const { cluster } = this.#simulation
    this.#backend = await virtualBackend(app, cluster, this.#observed(), { sharding })
    await whenAllReady(this.#backend)
    this.#app = harness(app, this.#backend) as never

    const operator = new Operator(this.#simulation, this.#backend, this.#store, (situation) =>
      this.#count(situation),
    )
    await this.#storm(operator)
    await operator.check()
    await this.#lateWrites()
    await this.#outage()
    await this.#checkLedgers()
    await this.#checkJobs()
    await this.#checkNotes()
    await this.#checkNothingIsLeft()
  }

  /** A minute of everything at once. Afterwards only jobs are still broken, and all other work must finish. */
  async #storm(operator: Operator): Promise<void> {
    const { clock, workload, seed } = this.#simulation
    const random = this.#random
    const troubles: Job['trouble'][] = ['Fails', 'Fails', 'RelayFails', 'Hangs']
    if (seed % 2 === 1) troubles.push(this.#pick(['Crash', 'Block']))
    const calls = [
      ...Array.from({ length: 50 }, () => this.#drawCall(this.#drawChange())),
      ...troubles.map((trouble) => {
        const depth = trouble === 'RelayFails' ? 2 : random.below(3)
        const job = { op: this.#nextOp, trouble, depth }
        this.#broken.add(`job ${job.op}`)
        return this.#drawCall({ type: 'Start', job, by: this.#pick(['Reminder', 'Send']) })
      }),
    ]
    const notes = Array.from({ length: 16 }, () => ({
      op: this.#nextOp++,
      atMs: random.below(STORM_MS),
      id: `storm ${random.below(3)}`,
      reminders: this.#pick([undefined, undefined, 0, 70]),
    }))
    const failures = LEDGERS.flatMap((id) =>
      [`calls of ${id}`, `sends to ${id}`].map((name) => ({
        name,
        atMs: random.below(STORM_MS),
        forMs: random.below(STORM_MS / 3),
      })),
    )
    const traps = Array.from({ length: random.below(4) }, () => ({
      atMs: random.below(STORM_MS),
      place: this.#pick(['Call', 'Send', 'Reminder', 'Job']),
      afterMs: 3 * random.next(),
    }))
    // A release that is rolled out, or rolled back; or a member that does not read rows.
    const versions = this.#pick([[], [1, 1], [1, 1, 1], [2, 1], [2, 2, 1, 1]])
    const restarts = versions.map((version, i) => ({
      atMs: ((i + random.next()) * STORM_MS) / versions.length,
      node: random.below(3),
      version,
    }))
    const startedAt = clock.now
    await Promise.all([
      injectFaults(
        this.#simulation,
        this.#backend,
        { kinds: ['Partition', 'OneWayCut', 'Slow', 'BreakLinks', 'Crash', 'Pause'] },
        1,
      ),
      operator.work(LEDGERS, STORM_MS),
      ...workload('calls', calls).map((call) => this.#callLedger(call)),
      ...workload('notes', notes).map(async ({ op, atMs, id, reminders }) => {
        await clock.advance(atMs)
        await this.#changeNote(id, op, reminders)
      }),
      ...workload('failures', failures).map(async ({ name, atMs, forMs }) => {
        await clock.advance(atMs)
        this.#broken.add(name)
        await clock.advance(forMs)
        this.#broken.delete(name)
      }),
      ...workload('traps', traps).map(async ({ atMs, place, afterMs }) => {
        await clock.advance(atMs)
        this.#traps.set(place, afterMs)
      }),
      ...workload('restarts', restarts).map((restart) => this.#restart(restart)),
    ])
    this.#traps.clear()
    // Every node gets the latest release.
    const version = Math.max(1, ...versions)
    for (const node of this.#simulation.nodes.keys()) {
      if (version > 1) await this.#restart({ atMs: 0, node, version })
      await whenAllReady(this.#backend)
    }
    await this.#app.clock.advance(Math.max(startedAt + HARM_MS - clock.now, 180_000))
    await this.#checkLedgers()
    for (const { op, trouble } of this.#jobs())
      if (trouble !== 'Fails' && trouble !== 'RelayFails') this.#broken.delete(`job ${op}`)
    await clock.until(() => this.#simulation.cluster.isFormed(), '5m')
    await whenAllReady(this.#backend)
  }

  /** Notes are created and deleted, and failed writes land minutes later, when their record is gone. */
  async #lateWrites(): Promise<void> {
    const { clock, workload } = this.#simulation
    const { store } = this.#backend
    const delays = this.#simulation.random('late writes')
    const notes = Array.from({ length: 24 }, (_, i) => ({
      id: `late ${i}`,
      put: this.#nextOp++,
      drop: this.#nextOp++,
    }))
    // Loads them, so that the failures hit their first writes.
    await Promise.all(notes.map(({ id }) => this.#app.client.note(id).read()))
    store.failingShare = 0.4
    store.stall = () => clock.advance(delays.below(240_000))
    const changes = workload('late notes', notes).map(async ({ id, put, drop }) => {
      await this.#changeNote(id, put, 0)
      await this.#changeNote(id, drop, undefined)
      await this.#answer(() => this.#app.client.note(`only read ${id}`).read())
    })
    await clock.advance('1s')
    store.failingShare = 0
    store.stall = undefined
    await Promise.all(changes)
    for (let i = 0; i < 4; i++) await this.#app.clock.advance('61s')
    await store.drained()
  }

  /** All nodes are down for days, with backlogs stored. Jobs fail before and after that. */
  async #outage(): Promise<void> {
    const { clock, nodes, workload, seed } = this.#simulation
    const brief = (change: Change) => ({ ...this.#drawCall(change), atMs: 0, againMs: 0 })
    const to = this.#pick(LEDGERS)
    const before = [
      brief({ type: 'Send', to, count: 100, length: 0 }),
      brief({ type: 'Remind', count: 100, withinMs: 20 * HOUR_MS }),
    ]
    const after = Array.from({ length: 6 }, () => brief({ type: 'Add' }))
    const outageMs = (25 + this.#random.below(72)) * HOUR_MS
    this.#broken.add(`sends to ${to}`)
    await Promise.all(workload('before the outage', before).map((call) => this.#callLedger(call)))
    for (const node of nodes) node.crash()
    await clock.advance(outageMs)
    this.#broken.delete(`sends to ${to}`)
    await this.#app.restart()
    await Promise.all([
      ...workload('after the outage', after).map((call) => this.#callLedger(call)),
      ...this.#held.map((deliver) => assert.rejects(deliver, { code: 'CALL_EXPIRED' })),
    ])
    await this.#app.clock.advance(seed % 8 === 0 ? '26h' : '30m')
    this.#broken.clear()
    await this.#app.clock.advance('10m')
  }

  #drawChange(): Change {
    const random = this.#random
    const count = this.#pick([1, 3, 40, 70 + random.below(60)])
    const kind = random.below(20)
    const length = count < 70 ? this.#pick([0, 0, 10_000]) : 0
    if (kind < 7) return { type: 'Send', to: this.#pick(LEDGERS), count, length }
    if (kind < 10) return { type: 'Remind', count, withinMs: random.below(40_000) }
    if (kind < 11) return { type: 'Cancel', count }
    return { type: kind < 12 ? 'Hang' : kind < 13 ? 'Repeat' : 'Add' }
  }

  #drawCall(change: Change): LedgerCall {
    const random = this.#random
    return {
      op: this.#nextOp++,
      atMs: random.below(STORM_MS),
      ledger: this.#pick(LEDGERS),
      change,
      resultLength: this.#pick([0, 0, 140_000]),
      node: random.below(3),
      route: this.#pick(['Node', 'Node', 'Client', 'Key', 'Late', 'LateOld']),
      againMs: Math.floor(100_000 ** random.next()),
    }
  }

  #pick<const T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T
  }

  async #callLedger(call: LedgerCall): Promise<void> {
    const { op, ledger, change, resultLength, node, route, againMs } = call
    const { clock } = this.#simulation
    const app = this.#app
    await clock.advance(call.atMs)
    this.#calls.push(call)
    // The clocks of the nodes may show only every fifteenth millisecond.
    const args = [op, change, app.clock.now() - 20, resultLength] as const
    const { client } = route === 'Node' ? app.nodes[node]! : app
    const options = route === 'Key' ? { idempotencyKey: `${op}` } : {}
    const apply = () => this.#answer(() => client.ledger(ledger, options).apply(...args))
    let answer: Answer
    if (route === 'Node' || route === 'Client') answer = await apply()
    else if (route === 'Key') {
      const [first, second] = await Promise.all([apply(), clock.advance(againMs).then(apply)])
      if (typeof first === 'object' && typeof second === 'object')
        assert.ok(first.result === second.result, `call ${op} was applied twice under its key`)
      const isRefused = first === 'refused' && second === 'refused'
      answer = [first, second].find((each) => typeof each === 'object') ?? 'unknown'
      if (isRefused) answer = 'refused'
    } else {
      const deadline = route === 'Late' ? app.clock.now() + 30_000 : undefined
      const send = async (through: number, isRetry: boolean): Promise<unknown> => {
        const machine = this.#backend.machines[through % 3]!
        const attempt: Attempt = { callId: `op${op}`, isRetry, deadline }
        if (machine.node === undefined) throw Object.assign(new Error(), { code: 'NODE_STOPPED' })
        const request = { type: 'ledger', id: ledger, method: 'apply', args, options, attempt }
        return await machine.whileRunning(machine.node.call(request))
      }
      if (deadline !== undefined) this.#held.push(() => send(node, false))
      ;[answer] = await Promise.all([
        clock.advance(100).then(() => this.#answer(() => send(node + 1, true))),
        clock.advance(againMs).then(() => this.#answer(() => send(node, false))),
      ])
    }
    this.#answers.set(op, answer)
    this.#count(typeof answer === 'object' ? 'confirmed' : answer)
  }

  /** Without `reminders` it deletes the note. */
  async #changeNote(id: string, op: number, reminders: number | undefined): Promise<void> {
    const note = this.#app.nodes[op % 3]!.client.note(id)
    this.#notes.set(id, (this.#notes.get(id) ?? new Map()).set(op, reminders === undefined))
    const change = () => (reminders === undefined ? note.drop(op) : note.put(op, reminders))
    this.#answers.set(op, await this.#answer(change))
  }

  async #answer(call: () => Promise<unknown>): Promise<Answer> {
    try {
      return { result: await call() }
    } catch (error) {
      const { code = '' } = error as { code?: string }
      if (code === 'STATE_TOO_NEW') this.#count('rolled back')
      if (/^(CLOSED|METHOD_TIMED_OUT|MAILBOX_FULL)$/.test(code)) return 'refused'
      if (/^(NODE_STOPPED|NODE_IS_DOWN|CALL_TIMED_OUT|CALL_EXPIRED|STATE_TOO_NEW)$/.test(code))
        return 'unknown'
      throw error
    }
  }

  /** A graceful leave, and a start with another release. */
  async #restart({ atMs, node: index, version }: Restart): Promise<void> {
    const node = this.#simulation.nodes[index]!
    await this.#simulation.clock.advance(atMs)
    if (node.isRunning)
      await node.whileRunning(node.system.terminate('deploy')).catch(unlessNodeIsDown)
    this.#version = version
    await node.restart().catch(unlessNodeIsDown)
  }

  #trip(node: string, place: Place): void {
    const afterMs = this.#traps.get(place)
    if (afterMs === undefined) return
    this.#traps.delete(place)
    this.#simulation.cluster.world.after(afterMs, () => this.#end(node, 'Crash'))
  }

  #harm(node: string, op: number, how: Harm): Promise<void> {
    const count = (this.#harms.get(op) ?? 0) + 1
    this.#harms.set(op, count)
    if (count > HARMS_MAX) {
      const error = new Error(`job ${op} ended ${count} nodes`)
      this.#simulation.cluster.world.background(Promise.reject(error))
    }
    this.#count(how)
    this.#end(node, how)
    return new Promise(() => {})
  }

  /** The process ends, or stands still until the others have removed it. Then it is started again. */
  #end(name: string, how: Harm): void {
    const { nodes, cluster } = this.#simulation
    const node = nodes.find((each) => each.name === name)!
    const { incarnation } = node
    if (how === 'Crash') node.crash()
    else if (node.isRunning) node.pause()
    cluster.world.after(how === 'Crash' ? 2_000 : 30_000, () => {
      if (node.incarnation === incarnation)
        cluster.world.background(node.restart().catch(unlessNodeIsDown))
    })
  }

  /** The store, with a note of which layouts it has held. */
  #observed(): PersistenceStore {
    const store = this.#store
    const layouts = new Map<string, Set<string>>()
    return withMethods(store, {
      load: (id, epoch, fence) => {
        this.#loaded.add(id)
        return store.load(id, epoch, fence)
      },
      write: async (write) => {
        const { id, state, removes } = write
        const outcome = await store.write(write)
        if (outcome.type !== 'Written') return outcome
        const record = state ? decodeRecord(state, id) : {}
        const before = layouts.get(id) ?? new Set()
        layouts.set(id, before)
        for (const kind of ['sendRows', 'reminderRows', 'receiptRows'] as const) {
          if (record[kind] === undefined) {
            if (before.delete(kind)) this.#count(`${kind} ended`)
          } else if (!before.has(kind)) {
            before.add(kind)
            this.#count(kind)
          }
        }
        if (record.suspects?.some(({ crashes }) => crashes > 1)) this.#postponed.add(id)
        if (removes) this.#count('removed')
        return outcome
      },
    })
  }

  #count(situation: string): void {
    this.#reached[situation] = (this.#reached[situation] ?? 0) + 1
  }

  #jobs(): Job[] {
    return this.#calls.flatMap(({ change }) => (change.type === 'Start' ? [change.job] : []))
  }

  /** Unlike a call, an inspection does not run overdue reminders. */
  async #stateOf<State>(type: 'ledger' | 'worker' | 'wallet' | 'note' | 'audit', id: string) {
    const inspection = () => this.#app.inspect(type, id)
    // A harmful job may have blocked the node that is asked.
    const { state } = await inspection().catch((error) =>
      error.code === 'NODE_STOPPED' ? inspection() : Promise.reject(error),
    )
    return state as State
  }

  #ledgers(): Promise<LedgerState[]> {
    return Promise.all(LEDGERS.map((id) => this.#stateOf<LedgerState>('ledger', id)))
  }

  #checkAnswer(op: number, applied: readonly number[]): void {
    const answer = this.#answers.get(op)
    const count = applied.filter((each) => each === op).length
    assert.ok(count <= 1, `call ${op} was applied twice`)
    if (answer === 'refused') assert.equal(count, 0, `call ${op} was refused and applied`)
    if (typeof answer === 'object') assert.equal(count, 1, `call ${op} was confirmed and lost`)
  }

  async #checkLedgers(): Promise<void> {
    const ledgers = await this.#ledgers()
    for (const [i, id] of LEDGERS.entries()) {
      const { applied, pending, beats, overtaken, errors, migrations } = ledgers[i]!
      assert.equal(errors[0], undefined, `ledger ${id}: ${errors[0]}`)
      const sent = LEDGERS.map(() => 0)
      for (const { op, ledger, change } of this.#calls) {
        if (ledger !== id) continue
        this.#checkAnswer(op, applied)
        const answer = this.#answers.get(op)
        if (typeof answer === 'object')
          assert.equal(Number(answer.result), applied.indexOf(op), `call ${op} got a wrong result`)
        if (change.type === 'Send' && applied.includes(op)) sent[Number(change.to)]! += change.count
      }
      const received = ledgers.map((target) => target.received[id] ?? 0)
      assert.deepEqual(received, sent, `sends of ledger ${id} have not arrived`)
      assert.deepEqual(
        Object.keys({ ...pending, ...beats }),
        [],
        `reminders of ledger ${id} have not run`,
      )
      if (!this.#postponed.has(`ledger|${id}`))
        assert.deepEqual(overtaken, [], `a call overtook a reminder of ledger ${id}`)
      assert.equal(migrations, this.#version - 1, `ledger ${id} was not migrated once`)
    }
  }

  async #checkJobs(): Promise<void> {
    const started = (await this.#ledgers()).flatMap(({ applied }) => applied)
    const charged = await this.#stateOf<number[]>('wallet', 'w')
    for (const { op, depth } of this.#jobs()) {
      const { runs } = await this.#stateOf<{ runs: number }>('worker', `${op}`)
      const charges = charged.filter((each) => each === op).length
      assert.equal(runs, Number(started.includes(op)), `job ${op} was committed ${runs} times`)
      assert.equal(charges, depth > 0 ? runs : 0, `job ${op} charged the wallet ${charges} times`)
    }
  }

  /** A note holds what was put since its last deletion. Then all are deleted. */
  async #checkNotes(): Promise<void> {
    for (const [id, ops] of this.#notes) {
      const history = await this.#stateOf<number[]>('audit', id)
      for (const op of ops.keys()) this.#checkAnswer(op, history)
      const kept = history.slice(history.findLastIndex((op) => ops.get(op)) + 1)
      assert.deepEqual(await this.#stateOf('note', id), kept, `note ${id} differs from its history`)
      if (kept.length > 0) await this.#app.client.note(id).drop(this.#nextOp++)
    }
  }

  async #checkNothingIsLeft(): Promise<void> {
    const store = this.#store
    // Expiry is polled, and a skip ends with one poll. Holders are asked an hour apart.
    for (const duration of ['25h', '2h', '2h', '20m', '20m', '2m'] as const)
      await this.#app.clock.advance(duration)
    for (const id of this.#loaded) {
      const all = { from: '', to: '~', limit: 3, bytesMax: 1e9 }
      const keys = (await store.rows!.range(id, all)).map(({ key }) => key)
      assert.deepEqual(keys, [], `${id} still has rows`)
      assert.equal((await store.events(id, 0, 1)).length, 0, `${id} still has receipts`)
      if (!/^(note|relay)\|/.test(id)) continue
      // Any record fences epoch 0.
      if ((await store.load(id, 0)).type === 'Loaded') continue
      const record = await store.load(id, Number.MAX_SAFE_INTEGER)
      assert.fail(`${id} still has a record: ${inspect(record)}`)
    }
    const listed = { until: Number.MAX_SAFE_INTEGER, limit: 3 }
    assert.deepEqual(await store.due!(listed), [], 'work is still listed')
    assert.deepEqual(await store.rows!.expiring(listed), [], 'receipts are still listed')
  }
}

function unlessNodeIsDown(error: unknown): void {
  if ((error as { code?: string }).code !== 'NODE_IS_DOWN') throw error
}
