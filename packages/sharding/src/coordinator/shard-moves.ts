import type { UniqueAddress } from '@troupe/cluster'
import { nodeKey } from '@troupe/cluster/spi'
import type { CoordinatorEffect, ShardHome } from '../messages.ts'
import type { ShardId } from '../shard-id.ts'

interface Move {
  readonly home: ShardHome
  /** The nodes that may still have messages in flight to the old owner, by node key. */
  readonly waitingFor: Map<string, UniqueAddress>
  readonly startedAt: number
  isStopping: boolean
  /** Whether the shard may stay unallocated until a region requests it. */
  isPlainStop: boolean
}

/**
 * Tracks the shard handoffs in progress, and returns the messages to send.
 *
 * A handoff first drains, until every region buffers the shard's messages or the timeout passes. Then the owner stops
 * the entities. Each step's command is resent until it is confirmed.
 */
export class ShardMoves {
  readonly #moves = new Map<ShardId, Move>()
  readonly #handOffTimeoutMs: number

  constructor(handOffTimeoutMs: number) {
    this.#handOffTimeoutMs = handOffTimeoutMs
  }

  get size(): number {
    return this.#moves.size
  }

  has(shard: ShardId): boolean {
    return this.#moves.has(shard)
  }

  /** Starts a handoff. `regions` lists all nodes that may have messages in flight to the owner. */
  begin(
    shard: ShardId,
    home: ShardHome,
    regions: Iterable<UniqueAddress>,
    now: number,
  ): readonly CoordinatorEffect[] {
    const waitingFor = new Map(Array.from(regions, (node) => [nodeKey(node), node]))
    const move: Move = { home, waitingFor, startedAt: now, isStopping: false, isPlainStop: false }
    this.#moves.set(shard, move)
    return this.#sendCurrentStep(shard, move)
  }

  /** Marks a handoff as a plain stop, which needs no reallocation. */
  skipReallocation(shard: ShardId): void {
    const move = this.#moves.get(shard)
    if (move !== undefined) move.isPlainStop = true
  }

  /** Ends the shard's handoff. Returns true if the shard may stay unallocated. */
  end(shard: ShardId): boolean {
    const isPlainStop = this.#moves.get(shard)?.isPlainStop === true
    this.#moves.delete(shard)
    return isPlainStop
  }

  /** Adds a registering region to the running handoffs, since it too must drain and buffer. */
  onRegionRegistered(node: UniqueAddress): readonly CoordinatorEffect[] {
    return Array.from(this.#moves, ([shard, { home, isStopping, waitingFor }]) => {
      if (!isStopping) waitingFor.set(nodeKey(node), node)
      return { type: 'Send', to: node, message: { type: 'BeginHandOff', shard, home } }
    })
  }

  /** Treats a removed node as drained in all handoffs. */
  onNodeRemoved(by: UniqueAddress): readonly CoordinatorEffect[] {
    return [...this.#moves].flatMap(([shard, { home }]) => this.onDrained(by, shard, home.epoch))
  }

  /** Records that the owner has received the last message from `by`. Ignores late reports from earlier epochs. */
  onDrained(by: UniqueAddress, shard: ShardId, epoch: number): readonly CoordinatorEffect[] {
    const move = this.#moves.get(shard)
    if (move?.home.epoch !== epoch || !move.waitingFor.delete(nodeKey(by))) return []
    return this.#handOffIfReady(shard, move)
  }

  /** Resends pending commands, and stops waiting for regions after `handOffTimeoutMs`. */
  tick(now: number): readonly CoordinatorEffect[] {
    const late = new Set<Move>()
    const waitedFor = new Set<string>()
    for (const move of this.#moves.values()) {
      if (move.isStopping || now - move.startedAt <= this.#handOffTimeoutMs) continue
      late.add(move)
      for (const node of move.waitingFor.keys()) waitedFor.add(node)
      move.waitingFor.clear()
    }
    const effects = [...this.#moves].flatMap(([shard, move]) =>
      late.has(move) ? this.#handOffIfReady(shard, move) : this.#sendCurrentStep(shard, move),
    )
    if (late.size === 0) return effects
    // Log once for all shards, since one unresponsive node delays many.
    const fields = { shards: late.size, waitedFor: [...waitedFor] }
    return [{ type: 'Log', phrase: NOT_AWAITED, fields }, ...effects]
  }

  #sendCurrentStep(shard: ShardId, move: Move): readonly CoordinatorEffect[] {
    const { home, waitingFor } = move
    if (move.isStopping) return [handOffCommand(shard, home)]
    return Array.from(waitingFor.values(), (to) => {
      return { type: 'Send', to, message: { type: 'BeginHandOff', shard, home } }
    })
  }

  #handOffIfReady(shard: ShardId, move: Move): readonly CoordinatorEffect[] {
    if (move.waitingFor.size > 0 || move.isStopping) return []
    move.isStopping = true
    return [handOffCommand(shard, move.home)]
  }
}

const NOT_AWAITED =
  'shard handoff continues without unresponsive nodes; their in-flight messages may be reordered. Check the listed nodes'

function handOffCommand(shard: ShardId, { node, epoch }: ShardHome): CoordinatorEffect {
  return { type: 'Send', to: node, message: { type: 'HandOff', shard, epoch } }
}
