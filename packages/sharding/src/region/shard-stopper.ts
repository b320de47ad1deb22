import type { ActorContext, ActorRef } from '@troupe/actor'
import type { RegionMessage, StoppingShards } from '../messages.ts'
import type { ShardId } from '../shard-id.ts'

/** Somebody wants all entities of these shards to end that run now. */
export interface StopShardsCommand {
  readonly type: 'StopShards'
  readonly shards: readonly ShardId[]
  readonly timeoutMs: number
  /** Is told which of them still run: none, or when the time is up the rest. */
  readonly replyTo: ActorRef<readonly ShardId[]>
}

/** Time to ask the coordinator again. */
export interface StopShardsTick {
  readonly type: 'StopShardsTick'
}

interface Request {
  shards: readonly ShardId[]
  /** Entities that began later are not meant; 0 until the coordinator has said which. */
  epoch: number
  readonly until: number
  readonly replyTo: ActorRef<readonly ShardId[]>
}

/**
 * Has shards stopped: tells the coordinator so, whoever that is at the time, until it answers that none is
 * left.
 */
export class ShardStopper {
  readonly #context: ActorContext<StopShardsTick>
  readonly #tell: (message: RegionMessage) => void
  readonly #everyMs: number
  readonly #requests = new Map<number, Request>()
  #last = 0

  constructor(
    context: ActorContext<StopShardsTick>,
    tell: (message: RegionMessage) => void,
    retryMs: number,
  ) {
    this.#context = context
    this.#tell = tell
    this.#everyMs = retryMs / TICKS_PER_RETRY
  }

  begin({ shards, timeoutMs, replyTo }: StopShardsCommand): void {
    const until = this.#now() + timeoutMs
    this.#requests.set(++this.#last, { shards, epoch: 0, until, replyTo })
    this.#context.timers.startTimerWithFixedDelay(TIMER, { type: 'StopShardsTick' }, this.#everyMs)
    this.tick()
  }

  tick(): void {
    const now = this.#now()
    for (const [request, { shards, epoch, until }] of this.#requests) {
      if (now >= until) this.#end(request)
      else this.#tell({ type: 'StopShards', request, shards, epoch })
    }
  }

  answered({ request, shards, epoch }: StoppingShards): void {
    const open = this.#requests.get(request)
    if (open === undefined) return
    open.shards = shards
    open.epoch = epoch
    if (shards.length === 0) this.#end(request)
  }

  #end(request: number): void {
    const ended = this.#requests.get(request)
    this.#requests.delete(request)
    if (this.#requests.size === 0) this.#context.timers.cancel(TIMER)
    ended?.replyTo.tell(ended.shards)
  }

  #now(): number {
    return this.#context.system.platform.clock.monotonicMs()
  }
}

const TIMER = 'stop-shards'
const TICKS_PER_RETRY = 10
