/**
 * Random histories of an app: a developer edits its fields, and declares a change only when it is refused. Deploys,
 * canaries, pods that fail in `setup`, rollbacks and restarts run beside calls, and sometimes beside faults.
 *
 * | File | Job |
 * |---|---|
 * | `app-shapes-release.ts` | Describes a release by its logical fields, and builds its app |
 * | `app-shapes-developer.ts` | Edits releases, answers refusals, and checks that each has a reason and offers the right line |
 * | `app-shapes-model.ts` | Checks each value that a method, a query, `find` or a stream shows |
 *
 * This file also checks that no rollback or restart within a version is refused, and that a refusal stops no node.
 *
 * The histories exclude what no comparison of declarations can notice:
 *
 * - An undeclared rename in two releases. It is a removal and an addition, and each is harmless.
 * - An undeclared rename of a field of array items, or a new one. No sample shows these fields, so `troupe types` checks
 *   them. The developer declares such a rename at once. For the same reason, no object or row is declared as `{}`.
 * - A name for another field before it was given up, or in a shape that has started before. The first looks like no
 *   change, and the second like a rollback.
 * - Two edits of one field in one release. A refusal finds the successor of a field by its kind.
 * - A line of `retired` or `accepts` that outlives its release. It would also answer a later question about that name.
 * - The removal of a field that `migrate` converts or fills. A release whose `migrate` skips that step would store a
 *   value that its rollback misreads.
 *
 * The model is lenient where the outcome depends on timing:
 *
 * - Until a field has taken effect, an entity may get its initial value from any release that has served. After a change
 *   of its kind or its return, that holds permanently.
 * - A field is certainly given up only if a new shape has replaced the old nodes without faults. Otherwise an old node
 *   may have started later, and a question about the field has a reason.
 */
import type { Random } from '@troupe/actor'
import type { App } from 'troupe'
import type { SimulateAppOptions, SimulatedApp, TestNode } from 'troupe/test'
import { simulateApp } from '../kits/simulator.ts'
import { complaints } from '../troupe/app/watched-store.ts'
import { Developer, pick } from './app-shapes-developer.ts'
import { type Count, Model } from './app-shapes-model.ts'
import {
  appOf,
  declarationsOf,
  FIRST,
  INDEXED,
  isLeaf,
  type Operation,
  PARTS,
  type Release,
  releaseOn,
  SETUP_FAILURE,
  STREAM,
  type Things,
} from './app-shapes-release.ts'

export const NAME = 'a changed app keeps its data, or is refused'

const STEPS = 8
const IDS = ['t0', 't1', 't2', 't3', 't4', 't5', 't6', 't7']
const FIRST_APP = appOf(FIRST)
/** An old node reports a newer state, and a node warns of a deleted field that `migrate` has moved. */
const EXPECTED = /is stored in version|does not say whether a method deleted it/
const TRANSIENT = /^(CALL_TIMED_OUT|NODE_STOPPED|STORE_UNAVAILABLE|INDEX_NOT_READY)$/

/** Resolves with how often each situation was reached. */
export async function simulateShapes(options: SimulateAppOptions) {
  const reached: Record<string, number> = {}
  const count: Count = (situation) => void (reached[situation] = (reached[situation] ?? 0) + 1)
  const fixed = { name: NAME, logger: complaints().logger, strict: false, sharding: { shards: 6 } }
  await simulateApp(FIRST_APP, { ...fixed, ...options }, async (t) => {
    const run = new Run(t, count)
    try {
      await run.begin()
      for (const step of t.workload('steps', [...Array(STEPS).keys()]))
        await run.step(t.random.fork(`step ${step}`))
    } catch (error) {
      ;(error as Error).message += `\n${run.history.join('\n')}`
      throw error
    }
  })
  return reached
}

class Run {
  /** What has happened, for the report of a failure. */
  readonly history: string[] = []
  readonly #t: SimulatedApp
  readonly #count: Count
  readonly #model: Model
  readonly #developer: Developer
  readonly #releases = new Map([[FIRST.number, FIRST]])
  readonly #apps = new Map([[FIRST, FIRST_APP]])
  /** The releases that have run on all nodes. */
  readonly #deployed = [FIRST]
  /** The release that the developer edits next. It may have failed, or have been rolled back. */
  #head = FIRST
  #random: Random
  #operations = 0
  #isRaising = false

  constructor(t: SimulatedApp, count: Count) {
    this.#t = t
    this.#count = count
    this.#random = t.random.fork('begin')
    this.#model = new Model(count)
    this.#developer = new Developer(count, this.#model.unsettled)
  }

  async begin(): Promise<void> {
    this.#note('first release', FIRST)
    this.#developer.start(FIRST)
    this.#model.serve(FIRST)
    for (const id of IDS.slice(0, 4)) await this.#apply(id)
    await this.#t.clock.advance('2s')
    await this.#finish(FIRST, true)
  }

  async step(random: Random): Promise<void> {
    this.#random = random
    const current = this.#developer.deployed
    const earlier = this.#deployed.filter((each) => each !== current)
    const roll = random.below(12)
    const target = pick(random, earlier.slice(-3))
    if (roll < 2 && target?.version === current.version) await this.#rollBack(target)
    else if (roll < 2 && target) await this.#lowerVersion(target)
    else if (roll === 2) await this.#restartAll()
    else if (roll < 5) await this.#failedPod()
    else if (roll < 8) await this.#canary()
    else await this.#deploy()
    await this.#checkAll()
  }

  async #deploy(): Promise<void> {
    // A node that is down would restart with the release that has failed there, so replace it first.
    const nodes = this.#byAge().toSorted((a, b) => Number(a.isRunning) - Number(b.isRunning))
    const { release, rolling } = await this.#release(nodes)
    this.#note('deploy')
    this.#model.serve(release)
    await this.#finish(release, await this.#during(() => rolling))
  }

  /** A release that raises the version cannot be rolled back, so its canary is always promoted. */
  async #canary(): Promise<void> {
    const previous = this.#developer.deployed
    const [oldest, second, youngest] = this.#byAge()
    const { release, rolling } = await this.#release([youngest!])
    this.#note('canary')
    this.#model.serve(release)
    const restarted = [oldest!, second!].slice(0, this.#random.below(3))
    const isPromoted = this.#isRaising || this.#random.below(2) === 0
    const isRemoved = !isPromoted && this.#random.below(2) === 0
    const isCalm = await this.#during(async () => {
      await rolling
      await this.#t.clock.advance('3s')
      for (const node of restarted) {
        this.#note('restart of an old node')
        await this.#t.deploy(this.#appOf(previous), { nodes: [node] }).catch((error: unknown) => {
          if (!this.#isRaising || !/running nodes have version/.test(String(error))) throw error
        })
      }
      if (isRemoved) return
      this.#note(isPromoted ? 'promotion of a canary' : 'rollback of a canary')
      await this.#roll(isPromoted ? release : previous)
    })
    // With two restarts, the canary becomes the oldest member.
    const isOrderly = isCalm && restarted.length < 2
    if (isPromoted) return await this.#finish(release, isOrderly)
    if (isOrderly) this.#model.withdraw(release)
    else this.#developer.mayTakeEffect(release)
    this.#chooseHead(release, previous)
    if (!isRemoved) return this.#developer.start(previous)
    this.#note('removal of a canary')
    await youngest!.leave()
    await this.#t.clock.advance('3s')
    await this.#deploy()
  }

  async #failedPod(): Promise<void> {
    const previous = this.#developer.deployed
    const { release, rolling } = await this.#release(this.#byAge().slice(-1), true)
    this.#note('pod that fails in setup')
    const outcome = await rolling.then(() => 'it has started', String)
    if (!outcome.includes(SETUP_FAILURE)) throw new Error(`a pod did not fail in setup: ${outcome}`)
    this.#isRaising = false
    this.#chooseHead(release, previous)
    // A start of the old release declares its fields again, which could hide what the pod has done to the record.
    if (this.#random.below(2) === 0) {
      this.#note('deploy over a failed pod')
      return await this.#deploy()
    }
    await this.#during(() => this.#roll(previous), true)
    this.#developer.start(previous)
  }

  async #rollBack(release: Release): Promise<void> {
    this.#note('rollback', release)
    const head = this.#head
    this.#developer.start(release)
    this.#model.serve(release)
    await this.#finish(release, await this.#during(() => this.#roll(release)))
    this.#chooseHead(head, release)
  }

  async #lowerVersion(release: Release): Promise<void> {
    const refusal = await this.#tryDeploy(this.#appOf(release), this.#byAge())
    if (typeof refusal !== 'string' || !refusal.includes('running nodes have version'))
      throw new Error('a lower version was not refused')
    this.#note('refused: a lower version', release)
  }

  async #restartAll(): Promise<void> {
    const isCrash = this.#random.below(2) === 0
    this.#note(isCrash ? 'crash of all nodes' : 'restart of all nodes')
    if (isCrash) await this.#t.restart()
    else await this.#during(() => this.#t.deploy(this.#appOf(this.#developer.deployed)))
  }

  /** Drafts a release, and answers its refusals. Resolves when its deploy to `nodes` has begun. */
  async #release(nodes: TestNode[], failsInSetup = false) {
    const { release, edits } = this.#developer.draft(this.#head, this.#random)
    this.history.push(`draft ${release.number} from ${this.#head.number}: ${edits.join(', ')}`)
    for (const edit of edits) this.#count(edit)
    for (let refusals = 0; refusals < 10; refusals++) {
      const app = await Promise.try(() => appOf(release, failsInSetup)).catch(String)
      const outcome = typeof app === 'string' ? app : await this.#tryDeploy(app, nodes)
      if (typeof outcome === 'string') {
        this.history.push(`  ${textOf(release)}`, ...outcome.split('\n').slice(1, -1))
        this.#developer.answer(release, outcome, this.#random)
        continue
      }
      this.#note(refusals === 0 ? 'started without a word' : 'started with an answer', release)
      this.#developer.start(release)
      this.#releases.set(release.number, release)
      if (!failsInSetup) this.#apps.set(release, app as App)
      this.#isRaising = release.version > this.#developer.deployed.version
      return { release, ...outcome }
    }
    throw new Error('the answers do not end the refusals')
  }

  /** Resolves with the message of a refusal, or with the deploy that has begun. */
  async #tryDeploy(app: App, nodes: TestNode[]) {
    const t = this.#t
    const systems = () => t.nodes.map((node) => node.isRunning && node.system)
    const before = systems()
    const rolling = t.deploy(app, { nodes })
    const failure = await Promise.race([rolling.then(() => '', String), t.clock.advance(50)])
    if (!failure?.includes('would misread stored data')) return { rolling }
    await t.clock.advance(100)
    if (systems().some((each, i) => each !== before[i]))
      throw new Error('a refused deploy has stopped a node')
    return failure
  }

  /** Replaces the nodes that run another release, the oldest first. */
  async #roll(release: Release): Promise<void> {
    const nodes = this.#byAge().filter(
      (node) => !node.isRunning || releaseOn.get(node.system) !== release,
    )
    await this.#t.deploy(this.#appOf(release), { nodes })
  }

  async #finish(release: Release, isOrderly: boolean): Promise<void> {
    // After faults, the oldest member may need a moment to record the effect.
    await this.#t.clock.advance('2s')
    this.#isRaising = false
    this.#model.settle(release)
    this.#developer.finish(release, isOrderly)
    this.#deployed.push(release)
    this.#head = release
    // The trial of the next `migrate` needs an entity of this version.
    await this.#apply(IDS[3]!)
  }

  #chooseHead(undone: Release, running: Release): void {
    const isReverted = this.#random.below(2) === 0
    this.#head = isReverted ? running : undone
    this.#count(isReverted ? 'reverted the code' : 'corrected the code')
  }

  /** Runs `work` beside calls and reads, and sometimes beside faults. Resolves with true if there were no faults. */
  async #during(work: () => Promise<unknown>, forbidsFaults = false): Promise<boolean> {
    const [t, random] = [this.#t, this.#random]
    const isCalm = forbidsFaults || random.below(4) > 0
    if (!isCalm) this.#note('faults')
    // The first two entities stay as the first release has stored them, and the others rest most of the time.
    const ids = IDS.slice(2).filter(() => random.below(3) === 0)
    const state = { isOver: false }
    const use = async (id: string) => {
      for (let pauseMs = 100; !state.isOver; pauseMs = Math.min(2 * pauseMs, 8_000)) {
        await (random.below(2) === 0 ? this.#apply(id) : this.#read(id))
        await t.clock.advance(random.below(pauseMs))
      }
    }
    const events = Promise.all([work(), isCalm || t.faults({ duration: '12s' })])
    await Promise.all([events.finally(() => (state.isOver = true)), ...ids.map(use)])
    return isCalm
  }

  async #apply(id: string): Promise<void> {
    const random = this.#random
    const fields = [...this.#releases.values()].slice(-3).concat(this.#developer.deployed)
    const all = new Map(fields.flatMap((each) => each.fields).map((each) => [each.id, each]))
    const some = (share: number, fits: (field: Release['fields'][number]) => boolean) =>
      [...all.values()].flatMap((each) => (fits(each) && random.next() < share ? each.id : []))
    const operation: Operation = {
      number: ++this.#operations,
      sets: [INDEXED, ...some(0.5, isLeaf)],
      deletes: [
        ...some(0.1, (each) => isLeaf(each) && each.id !== INDEXED),
        ...some(0.02, ({ kind }) => kind === 'object'),
      ],
      parts: some(0.5, ({ parent }) => parent === PARTS),
      key: `k${random.below(3)}`,
      replacesRow: random.below(3) === 0,
    }
    const options = { idempotencyKey: `operation ${operation.number}`, timeout: '20s' }
    const before = await this.#retried(() => thingsOf(this.#t)(id, options).apply(operation))
    const release = this.#releases.get(before.release)!
    this.#model.check(id, release, before)
    this.#model.apply(id, release, operation, before)
    this.#count(release === this.#developer.deployed ? 'call' : 'call to the next release')
  }

  /** Reads an entity in one of four ways. Nothing changes that entity meanwhile. */
  async #read(id: string): Promise<void> {
    const [model, way] = [
      this.#model,
      pick(this.#random, ['read', 'query', 'find', 'stream'] as const)!,
    ]
    await this.#retried(async () => {
      if (way === 'read' || way === 'query') {
        const snapshot = await thingsOf(this.#t)(id, { timeout: '20s' })[way]()
        const release = this.#releases.get(snapshot.release)!
        if (way === 'query') return model.checkState(id, release, snapshot.state)
        return model.check(id, release, snapshot)
      }
      const node = pick(
        this.#random,
        this.#t.nodes.filter(({ isRunning }) => isRunning),
      )
      if (node === undefined) return
      const release = releaseOn.get(node.system)!
      if (way === 'stream') {
        const entries = await Array.fromAsync(
          thingsOf(node).stream(id, STREAM),
          ({ entry }) => entry,
        )
        const stream = release.fields.find(({ kind }) => kind === 'stream')!
        return model.checkPart(id, release, stream, Object.fromEntries(entries.entries()))
      }
      const found = (await Array.fromAsync(thingsOf(node).find('byValue'))).filter(
        (each) => each.id === id,
      )
      if (found.length !== Number(model.has(id)))
        throw new Error(`find has ${id} ${found.length} times`)
      if (found[0]) model.checkState(id, release, found[0].state)
    })
    this.#count(`checked by ${way === 'read' ? 'method' : way}`)
  }

  async #checkAll(): Promise<void> {
    await this.#apply(pick(this.#random, IDS.slice(2))!)
    for (const id of IDS) await this.#read(id).then(() => this.#read(id))
    const errors = this.#t.errors.splice(0).filter(({ message }) => !EXPECTED.test(message))
    if (errors[0]) throw errors[0]
  }

  async #retried<T>(act: () => Promise<T>): Promise<T> {
    for (;;)
      try {
        return await act()
      } catch (error) {
        const isTooNew = this.#isRaising && codeOf(error) === 'STATE_TOO_NEW'
        if (!isTooNew && !TRANSIENT.test(codeOf(error))) throw error
        await this.#t.clock.advance(500)
      }
  }

  /** Lists the nodes, the oldest first. One that is down comes last. */
  #byAge(): TestNode[] {
    const age = (node: TestNode) => (node.isRunning && node.cluster.selfMember?.upNumber) || 1e9
    return this.#t.nodes.toSorted((a, b) => age(a) - age(b))
  }

  #appOf(release: Release): App {
    return this.#apps.get(release)!
  }

  #note(event: string, release?: Release): void {
    this.#count(event)
    this.history.push(release ? `${event}: ${release.number} ${textOf(release)}` : event)
  }
}

const thingsOf = ({ client }: { client: unknown }) => (client as { thing: Things }).thing
const codeOf = (error: unknown) => (error as { code: string }).code
const textOf = (release: Release) =>
  JSON.stringify(declarationsOf(release), (_, value: unknown) =>
    typeof value === 'object' && Object.keys(value ?? {}).length === 0 && !Array.isArray(value)
      ? undefined
      : value,
  ).replaceAll('"', '')
