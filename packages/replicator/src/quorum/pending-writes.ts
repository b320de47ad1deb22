import type { Environment } from '../environment.ts'
import type { Dissemination } from '../exchange/dissemination.ts'
import type { Sent } from '../exchange/peer.ts'
import type { Entry } from '../replica-table.ts'
import { type Outcome, PendingQuorum } from './quorum.ts'

/** A write that is done when enough other nodes have it. */
export interface WritePlan {
  readonly entry: Entry
  /** The key's change number before the write, and after it. Equal: nothing new has to be sent. */
  readonly from: number
  readonly upTo: number
  readonly others: readonly string[]
  readonly needed: number
  readonly timeoutMs: number
  readonly isMajority: boolean
  readonly done: (outcome: Outcome | 'StoreFailure') => void
}

/**
 * Writes that wait for other nodes. A node has a write when it has acknowledged a message that carried
 * it, or everything of the key up to it. So writes need no messages of their own: they travel with
 * what is sent to everybody anyway, and are sent apart only to nodes that are too far behind.
 *
 * Those that answer soonest are told at once, as many as are needed. So are the others, unless they were told
 * of something a moment ago: one write after the other would keep busy whom nobody waits for.
 */
export class PendingWrites {
  readonly #env: Environment
  readonly #dissemination: Dissemination
  readonly #byName = new Map<string, Set<Pending>>()
  #fresh: Pending[] = []

  constructor(env: Environment, dissemination: Dissemination) {
    this.#env = env
    this.#dissemination = dissemination
  }

  get isEmpty(): boolean {
    return this.#byName.size === 0
  }

  start(plan: WritePlan): void {
    const { entry, from, upTo, needed, timeoutMs } = plan
    const others = this.#dissemination.fastestFirst(plan.others)
    for (const node of others.slice(needed)) this.#dissemination.peer(node)?.mayWait()
    const writes = this.#byName.get(entry.name) ?? new Set()
    const quorum = new PendingQuorum(this.#env.timers, {
      others,
      needed,
      timeoutMs,
      mustWait: plan.isMajority ? this.#env.isCutOff : undefined,
      // A write goes to all members anyway, and the fastest decide.
      atOnce: others.length,
      ask: (node, attempt) => {
        if (attempt > 1)
          this.#dissemination.hurry(node, entry, { from, upTo }, this.#env.now(), true)
      },
      done: (outcome) => {
        writes.delete(pending)
        if (writes.size === 0) this.#byName.delete(entry.name)
        plan.done(outcome === 'Failure' && pending.isNotStored ? 'StoreFailure' : outcome)
      },
    })
    const pending: Pending = { entry, from, upTo, needed, quorum, isNotStored: false }
    this.#byName.set(entry.name, writes.add(pending))
    quorum.start()
    for (const node of others) {
      if (this.#dissemination.hasArrived(node, entry.name, upTo)) quorum.answered(node)
    }
    if (!quorum.isDone) this.#fresh.push(pending)
  }

  /** After everything due was sent: sees to it that new writes are on their way, but for nodes that rest. */
  hurryFresh(now: number): void {
    const fresh = this.#fresh
    this.#fresh = []
    for (const { entry, from, upTo, needed, quorum } of fresh) {
      if (quorum.isDone) continue
      for (const [place, node] of quorum.others.entries()) {
        if (place >= needed && this.#dissemination.peer(node)?.isResting(now)) continue
        this.#dissemination.hurry(node, entry, { from, upTo }, now, false)
      }
    }
  }

  arrived(node: string, sent: Sent): void {
    const { name } = sent
    if (name === undefined) {
      this.#hasCaughtUp(node)
      return
    }
    const writes = this.#byName.get(name)
    if (writes === undefined) return
    for (const pending of writes) {
      const { from, upTo, quorum } = pending
      const reached = pending.reached?.get(node) ?? from
      const goesOn = sent.from <= reached
      const isIncluded = goesOn && sent.upTo >= upTo
      if (isIncluded || this.#dissemination.hasArrived(node, name, upTo)) quorum.answered(node)
      else if (goesOn && sent.upTo > reached) {
        pending.reached ??= new Map()
        pending.reached.set(node, sent.upTo)
      }
    }
  }

  #hasCaughtUp(node: string): void {
    for (const [name, writes] of this.#byName) {
      for (const { upTo, quorum } of writes) {
        if (this.#dissemination.hasArrived(node, name, upTo)) quorum.answered(node)
      }
    }
  }

  /** `node` cannot take the key. */
  refused(node: string, name: string): void {
    for (const { quorum } of this.#byName.get(name) ?? []) quorum.refused(node)
  }

  /** `node` has what it was sent, but could not write it to its disk. */
  notStored(node: string, { name, from, upTo }: Sent): void {
    for (const pending of (name !== undefined && this.#byName.get(name)) || []) {
      if (pending.upTo <= from || pending.from >= upTo) continue
      pending.isNotStored = true
      pending.quorum.refused(node)
    }
  }

  /** `node` is gone for good; its acknowledgements count no more. */
  nodeRemoved(node: string): void {
    for (const writes of this.#byName.values()) {
      for (const { quorum } of writes) quorum.refused(node)
    }
  }
}

interface Pending {
  readonly entry: Entry
  readonly from: number
  readonly upTo: number
  readonly needed: number
  readonly quorum: PendingQuorum
  /** How far nodes have got with a write that takes several messages. */
  reached?: Map<string, number>
  /** A disk refused it somewhere. */
  isNotStored: boolean
}
