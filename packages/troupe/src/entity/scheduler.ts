import { reasonOf } from '@troupe/actor'
import { SparingLog } from '@troupe/actor/spi'
import type { Due } from '@troupe/persistence'
import type { Environment } from './environment.ts'
import type { Reply } from './protocol.ts'
import { DUE_TAG } from './record.ts'

/**
 * Wakes entities whose reminders or sends are due, from the store's due-time index. Work that is not due
 * costs no memory. Only the entity's own write removes an entry, so a lost or repeated wake is harmless.
 *
 * The cluster's leader polls. The other nodes look for long overdue entries now and then, because the
 * leader may not reach the store, or may not know a new entity type during a rolling deploy.
 */
export class Scheduler {
  readonly #environment: Environment
  readonly #waking = new Set<string>()
  /** Entries that were woken lately, and when they may be woken again. Oldest first. */
  readonly #recent = new Map<string, number>()
  readonly #log: SparingLog

  constructor(environment: Environment) {
    this.#environment = environment
    this.#log = new SparingLog(environment.system.log, environment.system.platform.clock)
  }

  /** Polls until the node stops. */
  async run(): Promise<void> {
    const { cluster, system, timers, hasDueIndex } = this.#environment
    for (let round = 1; !timers.isStopped && !system.coordinatedShutdown.reason; round++) {
      const isLeader = cluster.state.leader?.uid === cluster.self.uid
      if (isLeader) await this.#scan(timers.now())
      else if (round % 10 === 0 && cluster.selfMember) await this.#scan(timers.now() - OVERDUE_MS)
      await timers.idle(isLeader && hasDueIndex ? POLL_MS : 1_000)
    }
  }

  async #scan(until: number): Promise<void> {
    const { timers } = this.#environment
    for (let after: Due | undefined; ;) {
      // Persistence logs and counts the failures of its store. The next round tries again.
      const page = await this.#page(until, after).catch(() => [])
      for (const [entry, notBefore] of this.#recent) {
        if (notBefore > timers.elapsed()) break
        this.#recent.delete(entry)
      }
      for (const { id, dueAt } of page) {
        while (this.#waking.size >= WAKING_MAX && !timers.isStopped) await timers.sleep(5)
        if (timers.isStopped) return
        const entry = `${dueAt} ${id}`
        if (this.#waking.has(id) || this.#recent.has(entry)) continue
        this.#recent.set(entry, timers.elapsed() + REPEAT_MS)
        void this.#wake(id)
      }
      if (page.length < PAGE) return
      after = page.at(-1)
    }
  }

  async #page(until: number, after: Due | undefined): Promise<readonly Due[]> {
    const { persistence, hasDueIndex } = this.#environment
    if (hasDueIndex) return persistence.due({ until, after, limit: PAGE })
    const ids = await persistence.ids({
      tag: DUE_TAG,
      limit: PAGE,
      ...(after && { after: after.id }),
    })
    return ids.map((id) => ({ id, dueAt: 0 }))
  }

  async #wake(id: string): Promise<void> {
    const { caller, metrics, system } = this.#environment
    const bar = id.indexOf('|')
    this.#waking.add(id)
    try {
      const reply = await caller
        .ref(id.slice(0, bar), id.slice(bar + 1))
        .ask<Reply>((replyTo) => ({ type: 'Wake', replyTo }), { timeoutMs: WAKE_MS })
      if (reply.type !== 'Result')
        throw new Error(reply.type === 'Retry' ? reply.reason : reply.message)
    } catch (error) {
      metrics.wakeFailures++
      if (system.coordinatedShutdown.reason) return
      const fields = { id, reason: reasonOf(error), failures: metrics.wakeFailures }
      this.#log.warn(fields, 'due reminder or send is delayed; it stays stored and will be retried')
    } finally {
      this.#waking.delete(id)
    }
  }
}

export const POLL_MS = 250
const REPEAT_MS = 1_000
const OVERDUE_MS = 10_000
const WAKE_MS = 5_000
const PAGE = 500
const WAKING_MAX = 2_000
