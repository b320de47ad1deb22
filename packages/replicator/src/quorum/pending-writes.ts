import type { Environment } from '../environment.ts'
import type { Dissemination } from '../exchange/dissemination.ts'
import type { SentMessage } from '../exchange/peer.ts'
import type { Entry } from '../table/replica-table.ts'
import { type Outcome, PendingQuorum } from './quorum.ts'

/** A write that is done when enough other nodes have it. */
export interface WritePlan {
  readonly entry: Entry
  /** The write covers the change numbers after `from`, up to `upTo`. */
  readonly from: number
  readonly upTo: number
  readonly others: readonly string[]
  readonly needed: number
  readonly timeoutMs: number
  readonly isMajority: boolean
  readonly done: (outcome: Outcome | 'StoreFailure') => void
}

/**
 * Tracks writes that await a quorum. A peer counts once it acknowledges a delta containing the write, or all the key's
 * changes up to it. Writes travel in ordinary deltas. They are sent separately on a retry, and to peers that lag or are
 * not neighbours.
 *
 * The fastest `needed` peers get a write immediately. Sends to the others are batched if they follow closely, to reduce
 * their load.
 */
export class PendingWrites {
  readonly #env: Environment
  readonly #dissemination: Dissemination
  readonly #writesByKey = new Map<string, Set<Pending>>()
  /** The latest retry to each peer, for each key's pending writes. */
  readonly #lastRetries = new WeakMap<Set<Pending>, Map<string, Resent>>()
  #unsentWrites: Pending[] = []

  constructor(env: Environment, dissemination: Dissemination) {
    this.#env = env
    this.#dissemination = dissemination
  }

  get isEmpty(): boolean {
    return this.#writesByKey.size === 0
  }

  start(plan: WritePlan): void {
    const { entry, from, upTo, needed, timeoutMs } = plan
    const others = this.#dissemination.fastestFirst(plan.others)
    for (const node of others.slice(needed)) this.#dissemination.peer(node)?.allowSendDelay()
    const writes = this.#writesByKey.get(entry.name) ?? new Set()
    const quorum = new PendingQuorum(this.#env.timers, {
      others,
      needed,
      timeoutMs,
      mustWait: plan.isMajority ? this.#env.isCutOff : undefined,
      // A write goes to all members anyway, and the fastest form the quorum.
      atOnce: others.length,
      ask: (node, attempt) => {
        if (attempt > 1) this.#resend(node, plan, writes)
      },
      done: (outcome) => {
        writes.delete(pending)
        if (writes.size === 0) this.#writesByKey.delete(entry.name)
        plan.done(outcome === 'Failure' && pending.isNotStored ? 'StoreFailure' : outcome)
      },
    })
    const pending: Pending = { entry, from, upTo, needed, quorum, isNotStored: false }
    this.#writesByKey.set(entry.name, writes.add(pending))
    quorum.start()
    for (const node of others) {
      if (this.#hasAcknowledged(node, pending)) quorum.replyReceived(node)
    }
    if (!quorum.isDone) this.#unsentWrites.push(pending)
  }

  /**
   * Sends a write again, unless the retry of an earlier write has just included it. A message also holds the key's later
   * changes, so one message for each of many writes would take quadratic time.
   */
  #resend(node: string, { entry, from, upTo, timeoutMs }: WritePlan, writes: Set<Pending>): void {
    const resent = this.#lastRetries.get(writes) ?? new Map<string, Resent>()
    const last = resent.get(node)
    const now = this.#env.now()
    if (last && last.from <= from && last.upTo >= upTo && now - last.at < timeoutMs * SHARED_RETRY)
      return
    const sentUpTo = this.#dissemination.sendAheadOfBacklog(node, entry, { from, upTo }, now, true)
    this.#lastRetries.set(writes, resent.set(node, { from, upTo: sentUpTo, at: now }))
  }

  /**
   * Sends new writes that the last flush left out. Skips peers beyond the quorum whose sends are being batched, and
   * writes that the message of an earlier one has included.
   */
  sendUnsentWrites(now: number): void {
    const fresh = this.#unsentWrites
    this.#unsentWrites = []
    let sent: Map<Entry, Map<string, Range>> | undefined
    for (const { entry, from, upTo, needed, quorum } of fresh) {
      if (quorum.isDone) continue
      for (const [place, node] of quorum.peers.entries()) {
        if (place >= needed && this.#dissemination.peer(node)?.isSendDelayed(now)) continue
        const last = sent?.get(entry)?.get(node)
        if (last && last.from <= from && last.upTo >= upTo) continue
        const end = this.#dissemination.sendAheadOfBacklog(node, entry, { from, upTo }, now, false)
        if (end <= from) continue
        sent ??= new Map()
        sent.getOrInsertComputed(entry, () => new Map()).set(node, { from, upTo: end })
      }
    }
  }

  ackReceived(node: string, sent: SentMessage): void {
    const { name } = sent
    if (name === undefined) {
      this.#peerSynced(node)
      return
    }
    const writes = this.#writesByKey.get(name)
    if (writes === undefined) return
    for (const pending of writes) {
      const { from, upTo, quorum } = pending
      const reached = pending.reached?.get(node) ?? from
      const goesOn = sent.from <= reached
      const isIncluded = goesOn && sent.upTo >= upTo
      if (isIncluded || this.#hasAcknowledged(node, pending)) quorum.replyReceived(node)
      else if (goesOn && sent.upTo > reached) {
        pending.reached ??= new Map()
        pending.reached.set(node, sent.upTo)
      }
    }
  }

  #peerSynced(node: string): void {
    for (const writes of this.#writesByKey.values()) {
      for (const pending of writes)
        if (this.#hasAcknowledged(node, pending)) pending.quorum.replyReceived(node)
    }
  }

  #hasAcknowledged(node: string, { entry, from, upTo }: Pending): boolean {
    // During a peer's initial sync, its backlog may begin after older changes that it still lacks.
    if (from === 0 && this.#dissemination.peer(node)?.hasFinishedSync !== true) return false
    return this.#dissemination.hasAcknowledged(node, entry.name, upTo)
  }

  /** Excludes `node` from the key's pending quorums after a refusal. */
  refusalReceived(node: string, name: string): void {
    for (const { quorum } of this.#writesByKey.get(name) ?? []) quorum.refusalReceived(node)
  }

  /** Excludes `node` from the quorums of the writes that it failed to store. */
  storeFailureReceived(node: string, { name, from, upTo }: SentMessage): void {
    for (const pending of (name !== undefined && this.#writesByKey.get(name)) || []) {
      if (pending.upTo <= from || pending.from >= upTo) continue
      pending.isNotStored = true
      pending.quorum.refusalReceived(node)
    }
  }

  /** Excludes a removed node from all quorums, even if it has acknowledged. */
  nodeRemoved(node: string): void {
    for (const writes of this.#writesByKey.values()) {
      for (const { quorum } of writes) quorum.refusalReceived(node)
    }
  }
}

/** For this fraction of a write's timeout, another write's retry counts as its own. Retries are a fifth apart. */
const SHARED_RETRY = 1 / 20

interface Range {
  readonly from: number
  readonly upTo: number
}

interface Resent extends Range {
  readonly at: number
}

interface Pending {
  readonly entry: Entry
  readonly from: number
  readonly upTo: number
  readonly needed: number
  readonly quorum: PendingQuorum
  /** The change number that each peer has acknowledged, for a write spanning several messages. */
  reached?: Map<string, number>
  /** Whether any peer failed to store the write. */
  isNotStored: boolean
}
