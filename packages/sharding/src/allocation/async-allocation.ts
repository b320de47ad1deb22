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
export function asyncAllocation(asked: AsyncAllocation): AllocationStrategy {
  return (context) => new Answers(asked, context)
}

/** Tracks pending calls of the strategy, and caches their results until the coordinator collects them. */
class Answers implements ShardAllocation {
  readonly #asked: AsyncAllocation
  readonly #context: AllocationContext
  readonly #homes = new Map<ShardId, UniqueAddress | 'Open' | 'None'>()
  #moves: readonly ShardId[] = []
  #isRebalancing = false

  constructor(asked: AsyncAllocation, context: AllocationContext) {
    this.#asked = asked
    this.#context = context
  }

  allocate(shard: ShardId, hosts: readonly ShardHost[]): ShardHost | undefined {
    const answer = this.#homes.get(shard)
    if (answer === 'Open') return undefined
    if (answer !== undefined) {
      this.#homes.delete(shard)
      const isMeant = ({ node }: ShardHost): boolean => answer !== 'None' && node.uid === answer.uid
      return hosts.find(isMeant) ?? leastLoaded(hosts)
    }
    this.#homes.set(shard, 'Open')
    const question = () => this.#asked.allocate(shard, hosts)
    this.#ask(question, `owner of shard ${shard}`, (home) => {
      this.#homes.set(shard, home ?? 'None')
      this.#context.decided()
    })
    return undefined
  }

  rebalance(hosts: readonly ShardHost[]): readonly ShardId[] {
    const moves = this.#moves
    this.#moves = []
    if (moves.length > 0 || this.#isRebalancing || this.#asked.rebalance === undefined) return moves
    this.#isRebalancing = true
    const question = async () => this.#asked.rebalance?.(hosts)
    this.#ask(question, 'shards to move', (shards) => {
      this.#isRebalancing = false
      this.#moves = shards ?? []
    })
    return []
  }

  /** Calls `answered` once: with the result, or with undefined after a failure or timeout. */
  #ask<T>(question: () => Promise<T>, what: string, answered: (answer?: T) => void): void {
    const { system, typeName } = this.#context
    const { timers } = system.platform
    let isOpen = true
    const end = (answer?: T, error?: unknown): void => {
      if (!isOpen) return
      isOpen = false
      timers.cancel(timer)
      if (error !== undefined) {
        system.log.warn({ entityType: typeName, what, err: error }, ALLOCATION_FAILED)
      }
      answered(answer)
    }
    const late = new Error(`no response within ${this.#asked.timeoutMs} ms`)
    const fire = (): void => end(undefined, late)
    const timer = timerTask(fire)
    timers.start(timer, this.#asked.timeoutMs)
    // The async wrapper turns a synchronous exception into a rejection.
    void (async () => question())().then(
      (answer) => end(answer),
      (error: unknown) => end(undefined, error ?? late),
    )
  }
}
