import type { TimerTask } from '@troupe/actor'
import { timerTask } from '@troupe/actor/spi'
import type { UniqueAddress } from '@troupe/cluster'
import type { Digest } from '@troupe/crdt'
import { isSameDigest } from '@troupe/crdt/spi'
import type { Environment } from '../environment.ts'
import type { MemberView } from '../exchange/member-view.ts'
import {
  type Entry,
  isRefusal,
  type MergeOutcome,
  NO_CONTENT,
  type ReplicaTable,
} from '../table/replica-table.ts'
import type { MessageOf } from '../wire/protocol.ts'
import { type Outcome, PendingQuorum } from './quorum.ts'
import { ReadLatencies } from './read-latencies.ts'

/** Merges the state of another node into this replica (read repair). */
type Merge = (name: string, part: MessageOf<'ReadPart'>) => MergeOutcome

/** A read that completes when `needed` of the `others` have replied. */
export interface ReadPlan {
  readonly name: string
  readonly others: readonly string[]
  readonly needed: number
  readonly timeoutMs: number
  readonly isMajority: boolean
  readonly done: (outcome: Outcome) => void
}

/**
 * Runs quorum reads. Replies are merged into the local replica, which then holds the result. A reply in several parts
 * counts only when all have arrived, since a broken link can lose some.
 *
 * A peer with an equal digest replies `Same`, which counts only while the local value is unchanged. Digests omit the
 * oldest removals, so that peer may have removed entries that arrive later from a stale node.
 */
export class PendingReads {
  readonly #env: Environment
  readonly #table: ReplicaTable
  readonly #members: MemberView
  readonly #merge: Merge
  readonly #requests = new Map<number, ReadRequest>()
  readonly #latencies = new ReadLatencies()
  #lastRequestId = 0

  constructor(env: Environment, table: ReplicaTable, members: MemberView, merge: Merge) {
    this.#env = env
    this.#table = table
    this.#members = members
    this.#merge = merge
  }

  start(plan: ReadPlan): void {
    const { name, others, needed, timeoutMs } = plan
    const digest = (): Digest => this.#table.find(name)?.digest ?? NO_CONTENT
    const ids: number[] = []
    const now = this.#env.now()
    // Evicted members may have held a confirmed write, so shortly after an eviction, aim for the former, larger
    // majority. Settle for the current one after a fifth of the timeout, in case another node has failed.
    const wanted = plan.isMajority ? this.#members.postEvictionQuorum(now) : 0
    const mustWait = (replies: number): boolean =>
      this.#env.isCutOff() || (replies < wanted && this.#env.now() < now + timeoutMs / 5)
    const hedgeAfterMs = this.#latencies.hedgeAfterMs(others, needed)
    const hedges = needed < others.length && hedgeAfterMs < timeoutMs / 5
    const askAnother = (slow: string): void => {
      this.#latencies.avoidSlowPeer(slow, this.#env.now())
      quorum.contactAnotherPeer()
    }
    const quorum = new PendingQuorum(this.#env.timers, {
      others: hedges ? this.#latencies.sortAvoidedLast(others, now) : others,
      needed,
      // Contact as few peers as possible, since each may send the whole value.
      atOnce: Math.max(needed, wanted),
      timeoutMs,
      mustWait: plan.isMajority ? mustWait : undefined,
      ask: (node) => {
        const hedge = hedges ? timerTask(() => askAnother(node)) : undefined
        if (hedge !== undefined) this.#env.timers.start(hedge, hedgeAfterMs)
        const silence = { node, since: this.#env.now(), hedge }
        const request = { read, digest: digest(), parts: new Set<number>(), total: -1, silence }
        const id = ++this.#lastRequestId
        this.#requests.set(id, request)
        ids.push(id)
        const to = this.#members.addressOf(node)
        if (to !== undefined) this.#env.post(to, { type: 'Read', id, name, digest: request.digest })
      },
      done: (outcome) => {
        for (const id of ids) {
          this.#recordRoundTrip(this.#requests.get(id) as ReadRequest, 'recordNoReply')
          this.#requests.delete(id)
        }
        plan.done(outcome)
      },
    })
    const read: Pending = { name, digest, quorum, same: new Map() }
    quorum.start()
  }

  replyReceived(
    node: string,
    { id, answer }: MessageOf<'ReadAnswer'>,
    isRevoked?: (name: string) => boolean,
  ): void {
    const request = this.#requests.get(id)
    if (request === undefined) return
    this.#recordRoundTrip(request, 'recordReply')
    const { read, digest } = request
    if (answer === 'Deleted' && !isRevoked?.(read.name))
      this.#table.delete(read.name, this.#env.now())
    if (answer === 'Same') read.same.set(node, digest)
    countReply(read, node)
  }

  partReceived(node: string, message: MessageOf<'ReadPart'>): void {
    const request = this.#requests.get(message.id)
    if (request === undefined) return
    this.#recordRoundTrip(request, 'recordReply')
    const { read, parts } = request
    const outcome = this.#merge(read.name, message)
    if (isRefusal(outcome)) {
      read.quorum.refusalReceived(node)
      return
    }
    parts.add(message.part)
    if (message.parts > 0) request.total = message.parts
    if (parts.size === request.total) countReply(read, node)
  }

  #recordRoundTrip(request: ReadRequest, method: 'recordReply' | 'recordNoReply'): void {
    if (request.silence === undefined) return
    const { node, since, hedge } = request.silence
    request.silence = undefined
    if (hedge !== undefined) this.#env.timers.cancel(hedge)
    this.#latencies[method](node, this.#env.now() - since)
  }

  nodeRemoved(node: string): void {
    this.#latencies.nodeRemoved(node)
    const reads = new Set([...this.#requests.values()].map(({ read }) => read))
    for (const { quorum } of reads) quorum.refusalReceived(node)
  }
}

/** Counts the reply of `node`, and repeats the request to peers whose `Same` reply is now outdated. */
function countReply({ quorum, same, digest }: Pending, node: string): void {
  const now = digest()
  const outdated = [...same].flatMap(([other, then]) => (isSameDigest(then, now) ? [] : [other]))
  for (const other of outdated) {
    same.delete(other)
    quorum.discardReply(other)
  }
  if (!outdated.includes(node)) quorum.replyReceived(node)
}

/**
 * Replies to other nodes' reads. Parts after the first wait for room, since a full link would drop them. Beyond
 * `WAIT_MS` or `WAITING_MAX` they are sent anyway, and the link counts any drops.
 */
export class ReadResponder {
  readonly #env: Environment
  readonly #table: ReplicaTable
  readonly #unfinishedReplies = new Set<Reply>()

  constructor(env: Environment, table: ReplicaTable) {
    this.#env = env
    this.#table = table
  }

  replyTo(to: UniqueAddress, { id, name, digest }: MessageOf<'Read'>): void {
    const entry = this.#table.find(name)
    if (entry === undefined || entry.isDeleted || isSameDigest(entry.digest, digest)) {
      // `ReadAnswer` lacks the deletion time, which the reader needs to validate and store the deletion.
      if (entry?.isDeleted)
        this.#env.post(to, { type: 'Deletion', number: 0, name, deletedAt: entry.deletedAt })
      const answer = entry === undefined ? 'Nothing' : entry.isDeleted ? 'Deleted' : 'Same'
      this.#env.post(to, { type: 'ReadAnswer', id, answer })
      return
    }
    const waitMs = this.#unfinishedReplies.size < WAITING_MAX ? WAIT_MS : 0
    this.#send({ to, id, entry, part: 0, upTo: 0, until: this.#env.now() + waitMs })
    if (this.#unfinishedReplies.size > 0) this.#env.requestFlush()
  }

  /** Sends the waiting parts that now fit. Returns whether any remain. */
  flush(): boolean {
    for (const reply of Array.from(this.#unfinishedReplies)) {
      this.#unfinishedReplies.delete(reply)
      // Abandon the reply for a deleted key. The reader's retry finds the deletion.
      if (!reply.entry.isDeleted) this.#send(reply)
    }
    return this.#unfinishedReplies.size > 0
  }

  #send(reply: Reply): void {
    const { to, id, entry, until } = reply
    const valueType = entry.type?.typeName ?? ''
    while (reply.part === 0 || this.#env.hasRoom(to) || this.#env.now() >= until) {
      const { state, layout, upTo } = this.#table.encodeDelta(entry, reply.upTo)
      const part = reply.part++
      const parts = upTo < entry.changes ? 0 : part + 1
      reply.upTo = upTo
      this.#env.post(to, { type: 'ReadPart', id, part, parts, valueType, state, layout })
      if (parts > 0) return
    }
    this.#unfinishedReplies.add(reply)
  }
}

const WAITING_MAX = 1_000
const WAIT_MS = 10_000

interface Reply {
  readonly to: UniqueAddress
  readonly id: number
  readonly entry: Entry
  /** The monotonic time at which the reply stops waiting for room on the link. */
  readonly until: number
  /** The index of the next part, which starts after change number `upTo`. */
  part: number
  upTo: number
}

interface Pending {
  readonly name: string
  readonly digest: () => Digest
  readonly quorum: PendingQuorum
  /** The digest that each peer confirmed with `Same`. */
  readonly same: Map<string, Digest>
}

interface ReadRequest {
  readonly read: Pending
  /** The local value's digest when the request was sent. */
  readonly digest: Digest
  /** The indexes of the reply parts received. */
  readonly parts: Set<number>
  /** The number of reply parts; -1 until known. */
  total: number
  /** Set until the peer starts replying. The `hedge` timer contacts another peer if that takes unusually long. */
  silence:
    | { readonly node: string; readonly since: number; readonly hedge: TimerTask | undefined }
    | undefined
}
