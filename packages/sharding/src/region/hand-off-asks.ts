import { typeOf } from '@troupe/actor/spi'
import type { UniqueAddress } from '@troupe/cluster'
import type { Admission, Envelope } from '../messages.ts'
import { BUSY_IDS_MAX } from '../protocol.ts'
import type { ShardId } from '../shard-id.ts'
import type { Blocker } from './ask-tracker.ts'

/** Selects messages to serve. Entities that are still `busy` get no work that can wait for the new owner. */
export function admits(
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
 * A shard moves once its entities have finished their work, and its messages are buffered until then. An
 * entity that awaits a buffered ask would never finish, so the old owner serves such asks with a temporary
 * incarnation of the target. Serving every ask would keep a loaded shard from ever stopping. Asks of unknown
 * origin are therefore served only while a blocking entity may be awaiting one that `AskTracker` cannot see.
 *
 * A call that returns through HTTP or a plain actor looks like a new request. While a handler is stalled, asks
 * of the message types that have not stalled are served too. Those types only get fewer, so this ends.
 *
 * Pure. Times are monotonic milliseconds.
 */
export class HandOffAsks {
  readonly #timeoutMs: number
  /** After so long a stalled ask is left to time out, so that the handoff ends. */
  readonly #patienceMs: number
  readonly #stopping = new Map<ShardId, Stopping>()
  #leaveDeadline = Infinity

  /** `handlerMs`: how long a handler that has to finish may take, if that is known. */
  constructor(handOffTimeoutMs: number, handlerMs = 0) {
    this.#timeoutMs = handOffTimeoutMs
    // New requests are served while the first handlers run, so a second handler may follow each.
    this.#patienceMs = STALLED_TIMEOUTS * handOffTimeoutMs + 2 * handlerMs
  }

  get shards(): readonly ShardId[] {
    return [...this.#stopping.keys()]
  }

  has(shard: ShardId): boolean {
    return this.#stopping.has(shard)
  }

  begin(shard: ShardId, now: number): void {
    this.#stopping.set(shard, { since: now, peers: [], stalledTypes: new Set(), requestedAt: now })
  }

  /** The node is leaving: entities that still run at `deadline` are stopped by force. */
  leaveBy(deadline: number): void {
    this.#leaveDeadline = deadline
  }

  end(shard: ShardId): void {
    this.#stopping.delete(shard)
  }

  /** What to serve of the buffer of this node (`isLocal`) or of another. */
  admission(
    shard: ShardId,
    blockers: readonly Blocker[],
    isLocal: boolean,
    now: number,
  ): Admission {
    const ageMs = now - (this.#stopping.get(shard)?.since ?? now)
    // A new request that might not finish here is safer in the buffer of the other node.
    const hasTime = isLocal || now + this.#timeoutMs <= this.#leaveDeadline
    const stalled = this.#stalledTypes(shard, blockers, now)
    let other = false
    for (const { isOriginal, isTracked, askedAt = now } of blockers) {
      // Its ask may have come back to this shard through an entity, actor or service that is not stopping.
      const stalledMs = ageMs < this.#patienceMs ? now - askedAt : 0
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
    const types = this.#stopping.get(shard)?.stalledTypes ?? new Set()
    let isStalled = false
    for (const { handling } of blockers) {
      if (handling === undefined || now - handling.since < REMOTE_AFTER_MS) continue
      types.add(handling.type)
      isStalled = true
    }
    return isStalled && types.size <= BUSY_IDS_MAX ? [...types] : []
  }

  /** `peer` was told to send its asks. The shard must stay until they arrive, or later ones overtake them. */
  requested(shard: ShardId, peer: UniqueAddress, now: number): void {
    const stopping = this.#stopping.get(shard)
    if (stopping === undefined) return
    stopping.peers.push(peer.uid)
    stopping.requestedAt = now
  }

  /** Returns whether asks were expected from `peer`. */
  arrived(shard: ShardId, peer: UniqueAddress): boolean {
    const peers = this.#stopping.get(shard)?.peers ?? []
    const index = peers.indexOf(peer.uid)
    if (index >= 0) peers.splice(index, 1)
    return index >= 0
  }

  awaitsPeers(shard: ShardId, now: number): boolean {
    const stopping = this.#stopping.get(shard)
    if (stopping === undefined) return false
    return stopping.peers.length > 0 && now - stopping.requestedAt < this.#timeoutMs
  }
}

/** Most handoffs and most asks are complete by then. */
const SETTLE_MS = 100
const REMOTE_AFTER_MS = 1_500
const EXTERNAL_AFTER_MS = 3_000
const STALLED_TIMEOUTS = 6
