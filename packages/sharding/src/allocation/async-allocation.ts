import { timerTask } from '@troupe/actor/spi'
import type { UniqueAddress } from '@troupe/cluster'
import type { ShardId } from '../shard-id.ts'
import { ALLOCATION_FAILED } from './guarded-allocation.ts'
import { leastLoaded } from './least-shards.ts'
import type {
  AllocationContext,
  AllocationStrategy,
  ShardAllocation,
  ShardHost,
} from './shard-allocation.ts'

/** An allocation strategy that consults an actor, a database or a service. */
export interface AsyncAllocation {
  /** Chooses one of `hosts` for an unallocated shard. Undefined selects the least loaded node on the newest version. */
  allocate(shard: ShardId, hosts: readonly ShardHost[]): Promise<UniqueAddress | undefined>
  /** Returns the shards to move, most urgent first. Default: none. */
  rebalance?(hosts: readonly ShardHost[]): Promise<readonly ShardId[]>
  /** The timeout of each call, in milliseconds. A shard's messages are buffered while `allocate` runs. */
  readonly timeoutMs: number
}

/**
 * Adapts an asynchronous allocation strategy. If `allocate` fails or times out, a warning is logged, and the shard goes
 * to the least loaded node on the newest version. It also goes there if the chosen node is unavailable. The result of
 * `rebalance` is applied at the next rebalancing check.
 */
export function asyncAllocation(strategy: AsyncAllocation): AllocationStrategy {
  return (context) => new AsyncAllocator(strategy, context)
}

/** Tracks pending calls of the strategy, and caches their results until the coordinator collects them. */
class AsyncAllocator implements ShardAllocation {
  readonly #strategy: AsyncAllocation
  readonly #context: AllocationContext
  readonly #chosenOwners = new Map<ShardId, UniqueAddress | 'Open' | 'None'>()
  #nextMoves: readonly ShardId[] = []
  #isRebalancing = false

  constructor(strategy: AsyncAllocation, context: AllocationContext) {
    this.#strategy = strategy
    this.#context = context
  }

  allocate(shard: ShardId, hosts: readonly ShardHost[]): ShardHost | undefined {
    const result = this.#chosenOwners.get(shard)
    if (result === 'Open') return undefined
    if (result !== undefined) {
      this.#chosenOwners.delete(shard)
      const isMeant = ({ node }: ShardHost): boolean => result !== 'None' && node.uid === result.uid
      return hosts.find(isMeant) ?? leastLoaded(hosts)
    }
    this.#chosenOwners.set(shard, 'Open')
    const call = () => this.#strategy.allocate(shard, hosts)
    this.#callStrategy(call, `owner of shard ${shard}`, (home) => {
      this.#chosenOwners.set(shard, home ?? 'None')
      this.#context.decided()
    })
    return undefined
  }

  rebalance(hosts: readonly ShardHost[]): readonly ShardId[] {
    const moves = this.#nextMoves
    this.#nextMoves = []
    if (moves.length > 0 || this.#isRebalancing || this.#strategy.rebalance === undefined)
      return moves
    this.#isRebalancing = true
    const call = async () => this.#strategy.rebalance?.(hosts)
    this.#callStrategy(call, 'shards to move', (shards) => {
      this.#isRebalancing = false
      this.#nextMoves = shards ?? []
    })
    return []
  }

  /** Calls `done` once: with the result, or with undefined after a failure or timeout. */
  #callStrategy<T>(call: () => Promise<T>, what: string, done: (result?: T) => void): void {
    const { system, typeName } = this.#context
    const { timers } = system.platform
    let isOpen = true
    const end = (result?: T, error?: unknown): void => {
      if (!isOpen) return
      isOpen = false
      timers.cancel(timer)
      if (error !== undefined) {
        system.log.warn({ entityType: typeName, what, err: error }, ALLOCATION_FAILED)
      }
      done(result)
    }
    const late = new Error(`no response within ${this.#strategy.timeoutMs} ms`)
    const fire = (): void => end(undefined, late)
    const timer = timerTask(fire)
    timers.start(timer, this.#strategy.timeoutMs)
    // The async wrapper turns a synchronous exception into a rejection.
    void (async () => call())().then(
      (result) => end(result),
      (error: unknown) => end(undefined, error ?? late),
    )
  }
}
