import { typeOf } from '@troupe/actor/spi'
import type { UniqueAddress } from '@troupe/cluster'
import type { Admission, Envelope } from '../messages.ts'
import { BUSY_IDS_MAX } from '../protocol.ts'
import type { ShardId } from '../shard-id.ts'
import type { Blocker } from './ask-tracker.ts'

/**
 * Returns a filter for the asks that a stopping shard serves. `busy` entities get only asks that a stopping entity
 * awaits.
 */
export function admissionFilter(
  { other, external, stalled }: Admission,
  busy: Pick<ReadonlySet<string>, 'has'>,
): (envelope: Envelope) => boolean {
  return ({ ask, entityId, message }) => {
    if (ask === 'Awaited') return true
    if (ask === undefined || busy.has(entityId)) return false
    if (ask === 'Other' ? other : external) return true
    return stalled.length > 0 && !stalled.includes(typeOf(message))
  }
}

interface Stopping {
  readonly since: number
  /** One uid for each `SendAsks` whose `Drained` marker has not arrived. */
  readonly peers: string[]
  readonly stalledTypes: Set<string>
  requestedAt: number
}

/**
 * Keeps a handoff from deadlocking entities that await each other.
 *
 * A shard moves once its entities have finished their work, and its messages are buffered until then. An entity that
 * awaits a buffered ask would never finish, so the old owner serves such asks with a temporary incarnation of the
 * target. Serving every ask would keep a loaded shard from ever stopping. Asks of unknown origin are therefore served
 * only while a blocking entity may be awaiting one that `AskTracker` cannot see.
 *
 * A call that returns through HTTP or a plain actor looks like a new request. So while a handler is stalled, asks of
 * the message types that have not stalled are served too. That set only shrinks, so the handoff terminates.
 *
 * Does no I/O. Times are monotonic milliseconds.
 */
export class HandOffAsks {
  readonly #timeoutMs: number
  /** How long a handoff tries to unblock stalled asks, before leaving them to time out. */
  readonly #unblockTimeoutMs: number
  readonly #stoppingShards = new Map<ShardId, Stopping>()
  #leaveDeadline = Infinity

  /** `handlerMs` is the time that a running handler may take to finish, if known. */
  constructor(handOffTimeoutMs: number, handlerMs = 0) {
    this.#timeoutMs = handOffTimeoutMs
    // Allow two handler durations, since a new request may be served while the first handler runs.
    this.#unblockTimeoutMs = STALLED_TIMEOUTS * handOffTimeoutMs + 2 * handlerMs
  }

  get shards(): readonly ShardId[] {
    return [...this.#stoppingShards.keys()]
  }

  has(shard: ShardId): boolean {
    return this.#stoppingShards.has(shard)
  }

  begin(shard: ShardId, now: number): void {
    const stopping: Stopping = { since: now, peers: [], stalledTypes: new Set(), requestedAt: now }
    this.#stoppingShards.set(shard, stopping)
  }

  /** Sets the time at which this leaving node stops its entities by force. */
  setLeaveDeadline(deadline: number): void {
    this.#leaveDeadline = deadline
  }

  end(shard: ShardId): void {
    this.#stoppingShards.delete(shard)
  }

  /**
   * Decides which kinds of buffered asks a stopping shard should deliver now, because the entities delaying its handoff
   * (`blockers`) may await them. `isLocal` is true for asks buffered on this node, and false for a peer's.
   */
  selectAsksToServe(
    shard: ShardId,
    blockers: readonly Blocker[],
    isLocal: boolean,
    now: number,
  ): Admission {
    const ageMs = now - (this.#stoppingShards.get(shard)?.since ?? now)
    // Near the leave deadline, a new request might not finish on this node, so leave it in the peer's buffer.
    const hasTime = isLocal || now + this.#timeoutMs <= this.#leaveDeadline
    const stalled = this.#stalledTypes(shard, blockers, now)
    let other = false
    for (const { isOriginal, isTracked, askedAt = now } of blockers) {
      // The entity's ask may have returned to this shard through an entity, actor or service that is not stopping.
      const stalledMs = ageMs < this.#unblockTimeoutMs ? now - askedAt : 0
      const external =
        (isOriginal && ageMs >= REMOTE_AFTER_MS) ||
        (!isTracked && ageMs >= (isLocal ? SETTLE_MS : REMOTE_AFTER_MS)) ||
        stalledMs >= EXTERNAL_AFTER_MS
      if (external) return { other: true, external: hasTime, stalled }
      other ||= stalledMs >= SETTLE_MS
    }
    return { other, external: false, stalled }
  }

  #stalledTypes(shard: ShardId, blockers: readonly Blocker[], now: number): readonly string[] {
    const types = this.#stoppingShards.get(shard)?.stalledTypes ?? new Set()
    let isStalled = false
    for (const { handling } of blockers) {
      if (handling === undefined || now - handling.since < REMOTE_AFTER_MS) continue
      types.add(handling.type)
      isStalled = true
    }
    return isStalled && types.size <= BUSY_IDS_MAX ? [...types] : []
  }

  /**
   * Records a `SendAsks` to `peer`. The shard must stay until those asks arrive, or later messages would overtake them.
   */
  onAsksRequested(shard: ShardId, peer: UniqueAddress, now: number): void {
    const stopping = this.#stoppingShards.get(shard)
    if (stopping === undefined) return
    stopping.peers.push(peer.uid)
    stopping.requestedAt = now
  }

  /** Records a `Drained` marker from `peer`. Returns whether it completes a `SendAsks`. */
  onPeerDrained(shard: ShardId, peer: UniqueAddress): boolean {
    const peers = this.#stoppingShards.get(shard)?.peers ?? []
    const index = peers.indexOf(peer.uid)
    if (index >= 0) peers.splice(index, 1)
    return index >= 0
  }

  awaitsPeers(shard: ShardId, now: number): boolean {
    const stopping = this.#stoppingShards.get(shard)
    if (stopping === undefined) return false
    return stopping.peers.length > 0 && now - stopping.requestedAt < this.#timeoutMs
  }
}

/** The minimum delay before serving asks of unknown origin. Most handoffs and asks finish within it. */
const SETTLE_MS = 100
const REMOTE_AFTER_MS = 1_500
const EXTERNAL_AFTER_MS = 3_000
const STALLED_TIMEOUTS = 6
