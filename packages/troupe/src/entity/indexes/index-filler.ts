import { type ActorRef, Behaviors, Receptionist, ServiceKey } from '@troupe/actor'
import { reasonOf } from '@troupe/actor/spi'
import {
  runOutsideAsyncContext,
  type Figure,
  MetricSources,
  escapeActorName,
  RateLimitedLog,
} from '@troupe/actor/spi'
import type { IndexRound, IndexStore } from '@troupe/persistence'
import type { Definition } from '../../api/entity.ts'
import type { Environment } from '../environment.ts'
import { digest, type Reply } from '../../record/protocol.ts'
import { unqualified } from '../../record/record.ts'
import { storedName } from '../../record/index-entries.ts'
import { Fill } from './fill.ts'

export interface IndexState {
  readonly type: string
  readonly name: string
  readonly index: string
  /** Why the index is not known to be complete. Undefined if it was complete when last checked. */
  problem: string | undefined
  /** The number of entities that this node's background fills have indexed. */
  filled: number
  fill?: Fill | undefined
  beginsAt: number
  waiting?: Promise<void> | undefined
  /** Whether a `find` has timed out waiting for the index since it was last complete. */
  isLate: boolean
}

/**
 * Monitors the app's indexes. On the cluster's leader, it also adds the entities that an index lacks. The store decides
 * when an index is complete, so a second leader or a stale member list only wastes work.
 */
export class IndexFiller {
  readonly #environment: Environment
  readonly #log: RateLimitedLog
  readonly indexes: Map<string, IndexState> = new Map()

  constructor(environment: Environment, definitions: Iterable<Definition>) {
    const { system } = environment
    this.#environment = environment
    this.#log = new RateLimitedLog(system.log, system.platform.clock)
    for (const definition of definitions) {
      for (const name of definition.indexes.keys()) {
        const [type, index] = [definition.name, storedName(definition, name)]
        const state = {
          type,
          name,
          index,
          problem: UNCHECKED,
          filled: 0,
          beginsAt: 0,
          isLate: false,
        }
        this.indexes.set(index, state)
        const labels = { type, index: name }
        MetricSources.get(system).add({ counts: () => state, figures: FIGURES, labels })
      }
    }
  }

  start(): void {
    if (this.indexes.size === 0) return
    const { system, cluster } = this.#environment
    const marker: ActorRef<never> = system.systemActorOf(
      Behaviors.ignore,
      markerOf(cluster.self.uid),
    )
    for (const index of this.indexes.keys()) Receptionist.get(system).register(keyOf(index), marker)
    void this.#poll()
  }

  /** Waits briefly for an incomplete index. Returns whether retrying `find` may succeed. */
  async wait(state: IndexState): Promise<boolean> {
    state.problem ??= FILLING
    if (state.isLate) return false
    await (state.waiting ??= runOutsideAsyncContext(() => this.#wait(state)).finally(
      () => (state.waiting = undefined),
    ))
    return !state.isLate
  }

  /** Asks an entity to write its index entries. On failure, returns the reason. */
  async visit(
    index: string,
    storeId: string,
    storesMigration = false,
    timeoutMs: number = VISIT_MS,
  ): Promise<string | undefined> {
    const { type, id } = unqualified(storeId)
    try {
      const reply = await this.#environment.caller
        .ref(type, id)
        .ask<Reply>((replyTo) => ({ type: 'Index', index, storesMigration, replyTo }), {
          timeoutMs,
        })
      if (reply.type !== 'Failure') return reply.type === 'Retry' ? reply.reason : undefined
      const fields = { entity: type, id, index, reason: reply.message }
      this.#log.warn(fields, 'entity cannot be indexed; find refuses until it is fixed or purged')
      return reply.message
    } catch (error) {
      return reasonOf(error)
    }
  }

  get #store(): IndexStore {
    return this.#environment.persistence.indexes as IndexStore
  }

  get #isOver(): boolean {
    const { timers, system } = this.#environment
    return timers.isStopped || system.coordinatedShutdown.reason !== undefined
  }

  get #isLeader(): boolean {
    const { cluster } = this.#environment
    return cluster.state.leader?.uid === cluster.self.uid
  }

  async #wait(state: IndexState): Promise<void> {
    const { timers } = this.#environment
    const { index } = state
    const deadline = timers.elapsed() + WAIT_MS
    // If one scan page covers all entities and the index lacks none of them, mark the index complete without waiting
    // for the leader.
    const isWhole = async (): Promise<boolean> => {
      const { ids, next } = await this.#store.missing(index, '', PAGE)
      return ids.length === 0 && next === undefined
    }
    if (await isWhole()) {
      const round = await this.#begin(index)
      if (round !== undefined && (await isWhole())) await this.#store.finish(index, round.round)
    }
    for (;;) {
      await this.#observe(state, await this.#store.rounds())
      if (state.problem === undefined) return
      if (timers.elapsed() >= deadline || timers.isStopped) break
      await timers.sleep(100)
    }
    state.isLate = true
  }

  async #poll(): Promise<void> {
    const { timers } = this.#environment
    for (let turn = 0; !this.#isOver; turn++) {
      const isIncomplete = [...this.indexes.values()].some(({ problem }) => problem !== undefined)
      const looks = this.#isLeader || isIncomplete || turn % 10 === 0
      // Ignore store failures: persistence logs them, and the next poll retries.
      const hasMore = looks && (await this.#turn().catch(() => false))
      await (hasMore ? timers.sleep(0) : timers.idle(POLL_MS))
    }
  }

  async #turn(): Promise<boolean> {
    const rounds = await this.#store.rounds()
    let hasMore = false
    for (const state of this.indexes.values()) {
      const needsFill = await this.#observe(state, rounds)
      const round = rounds.find(({ index }) => index === state.index)
      if (needsFill && this.#isLeader) hasMore = (await this.#step(state, round)) || hasMore
      else if (state.problem === undefined || !this.#isLeader) state.fill = undefined
    }
    return hasMore
  }

  /** Updates `state.problem`. Returns whether the index is incomplete and every member declares it. */
  async #observe(state: IndexState, rounds: readonly IndexRound[]): Promise<boolean> {
    const round = rounds.find(({ index }) => index === state.index)
    if (round?.isComplete) {
      state.problem = undefined
      state.isLate = false
      return false
    }
    const { cluster, system } = this.#environment
    const listing = await Receptionist.get(system).find(keyOf(state.index), { timeoutMs: VISIT_MS })
    const lacking = cluster.state.members
      .filter(({ node }) => {
        const name = `/${markerOf(node.uid)}`
        return !listing.allServiceInstances.some(({ path }) => path.endsWith(name))
      })
      .map(({ node }) => node.address)
    state.problem =
      lacking.length > 0
        ? `it is filled once every member is ready and declares it for this version of the type; still starting or on another release: ${lacking.join(', ')}. Wait, or finish the deploy`
        : (round?.problem ?? FILLING)
    return lacking.length === 0
  }

  async #step(state: IndexState, current: IndexRound | undefined): Promise<boolean> {
    const { timers, system } = this.#environment
    const { index } = state
    if (current === undefined) {
      if (timers.elapsed() < state.beginsAt) return false
      state.beginsAt = timers.elapsed() + POLL_MS
      return (await this.#begin(index)) !== undefined
    }
    if (state.fill?.round !== current.round) state.fill = new Fill(current.round)
    const { fill } = state
    const step = fill.next(timers.elapsed())
    if (step.type === 'Scan') fill.scanned(await this.#store.missing(index, step.after, PAGE))
    else if (step.type === 'Visit') fill.visited(await this.#visitAll(state, step.ids))
    else if (step.type === 'Finish') {
      await this.#store.finish(index, fill.round, step.problem)
      fill.finished(timers.elapsed())
      if (step.problem === undefined && state.filled > 0)
        system.log.info({ entity: state.type, index: state.name }, 'index filled')
    }
    return step.type !== 'Wait'
  }

  async #begin(index: string): Promise<IndexRound | undefined> {
    await this.#store.begin(index)
    return (await this.#store.rounds()).find((round) => round.index === index)
  }

  async #visitAll(state: IndexState, ids: readonly string[]): Promise<Map<string, string>> {
    const failures = new Map<string, string>()
    const queue = ids.values()
    const work = async (): Promise<void> => {
      for (const id of queue) {
        const reason = this.#isOver
          ? 'the node is leaving'
          : await this.visit(state.index, id, false, FILL_VISIT_MS)
        if (reason === undefined) state.filled++
        else failures.set(id, reason)
      }
    }
    await Promise.all(Array.from({ length: VISITS_MAX }, work))
    if (this.#isOver) throw new Error('the node is leaving')
    return failures
  }
}

function keyOf(index: string): ServiceKey<never> {
  return ServiceKey.create<never>(`troupe-index-${digest(index)}`)
}

function markerOf(uid: string): string {
  return escapeActorName(`troupe-indexes-${uid}`)
}

const FIGURES: readonly Figure<IndexState>[] = [
  [
    'app_index_complete',
    '1 if the index was complete when this node last looked, else 0.',
    (state) => Number(state.problem === undefined),
  ],
  [
    'app_index_filled_total',
    'Entities that this node has added to the index in the background.',
    (state) => state.filled,
  ],
]

const UNCHECKED = 'this node has not read its state from the store yet'
const FILLING = 'it is being filled in the background; try again later'
const POLL_MS = 1_000
const WAIT_MS = 5_000
const VISIT_MS = 10_000
/**
 * The timeout for indexing one entity in the background. It must outlast a failover. Otherwise, timed-out requests
 * would accumulate in sharding's buffer, and later load too many entities at once.
 */
export const FILL_VISIT_MS = 60_000
const VISITS_MAX = 64
const PAGE = 1_000
