import type { UniqueAddress } from '@troupe/cluster'
import { nodeKey } from '@troupe/cluster/spi'
import type { CoordinatorEffect, ShardHome } from '../messages.ts'
import type { ShardId } from '../shard-id.ts'

interface Move {
  readonly home: ShardHome
  /** Nodes whose last message may still be on its way to the old home, by key. */
  readonly waitingFor: Map<string, UniqueAddress>
  readonly startedAt: number
  isStopping: boolean
  /** It needs no new home unless somebody asks for it. */
  mayRest: boolean
}

/**
 * The shards that are leaving their homes.
 *
 * Holding back (until every region has said that it keeps the shard's messages, or time is up) → stopping
 * (until the home has ended its entities) → gone from here. Every step is ordered again until it is done.
 *
 * Pure: says what to send.
 */
export class Moves {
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

  /** `regions`: all that may have messages under way to `home`. */
  begin(
    shard: ShardId,
    home: ShardHome,
    regions: Iterable<UniqueAddress>,
    now: number,
  ): readonly CoordinatorEffect[] {
    const waitingFor = new Map(Array.from(regions, (node) => [nodeKey(node), node]))
    const move: Move = { home, waitingFor, startedAt: now, isStopping: false, mayRest: false }
    this.#moves.set(shard, move)
    return this.#remind(shard, move)
  }

  /** The shard, if it moves, was only meant to stop. */
  rests(shard: ShardId): void {
    const move = this.#moves.get(shard)
    if (move !== undefined) move.mayRest = true
  }

  /** The shard has left, or its home is gone. Returns true when it need not go anywhere. */
  end(shard: ShardId): boolean {
    const mayRest = this.#moves.get(shard)?.mayRest === true
    this.#moves.delete(shard)
    return mayRest
  }

  /** A region has registered: it may have messages under way, and has to hold back further ones. */
  registered(node: UniqueAddress): readonly CoordinatorEffect[] {
    return Array.from(this.#moves, ([shard, { home, isStopping, waitingFor }]) => {
      if (!isStopping) waitingFor.set(nodeKey(node), node)
      return { type: 'Send', to: node, message: { type: 'BeginHandOff', shard, home } }
    })
  }

  /** Nothing more comes from node `by`: it is gone. */
  removed(by: UniqueAddress): readonly CoordinatorEffect[] {
    return [...this.#moves].flatMap(([shard, { home }]) => this.drained(by, shard, home.epoch))
  }

  /** The old home has got the last message of node `by`. An earlier home may say so late: that counts for nothing. */
  drained(by: UniqueAddress, shard: ShardId, epoch: number): readonly CoordinatorEffect[] {
    const move = this.#moves.get(shard)
    if (move?.home.epoch !== epoch || !move.waitingFor.delete(nodeKey(by))) return []
    return this.#handOffIfReady(shard, move)
  }

  /** Time has passed: moves may need a reminder, or have taken too long. */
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
      late.has(move) ? this.#handOffIfReady(shard, move) : this.#remind(shard, move),
    )
    if (late.size === 0) return effects
    // Who is away is awaited by many shards at once: one line tells of all.
    const fields = { shards: late.size, waitedFor: [...waitedFor] }
    return [{ type: 'Log', phrase: NOT_AWAITED, fields }, ...effects]
  }

  #remind(shard: ShardId, move: Move): readonly CoordinatorEffect[] {
    const { home, waitingFor } = move
    if (move.isStopping) return [handOff(shard, home)]
    return Array.from(waitingFor.values(), (to) => {
      return { type: 'Send', to, message: { type: 'BeginHandOff', shard, home } }
    })
  }

  #handOffIfReady(shard: ShardId, move: Move): readonly CoordinatorEffect[] {
    if (move.waitingFor.size > 0 || move.isStopping) return []
    move.isStopping = true
    return [handOff(shard, move.home)]
  }
}

const NOT_AWAITED =
  'shard handoff continues without unresponsive nodes; their in-flight messages may be reordered. Check the listed nodes'

function handOff(shard: ShardId, { node, epoch }: ShardHome): CoordinatorEffect {
  return { type: 'Send', to: node, message: { type: 'HandOff', shard, epoch } }
}
