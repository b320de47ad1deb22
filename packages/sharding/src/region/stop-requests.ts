import type { ActorContext, ActorRef } from '@troupe/actor'
import type { StoppingShards } from '../messages.ts'
import type { ShardId } from '../shard-id.ts'
import type { CoordinatorClient } from './coordinator-client.ts'

/** A request to stop the currently running entities of these shards. */
export interface StopShardsCommand {
  readonly type: 'StopShards'
  readonly shards: readonly ShardId[]
  readonly timeoutMs: number
  /** Receives the shards still running at the timeout, or an empty list on success. */
  readonly replyTo: ActorRef<readonly ShardId[]>
}

interface StopRequest {
  shards: readonly ShardId[]
  /** Shards allocated after this epoch are not stopped. 0 until the coordinator has replied. */
  epoch: number
  readonly until: number
  readonly replyTo: ActorRef<readonly ShardId[]>
}

/** Repeats each `StopShards` request until the coordinator reports that none of its shards is left, or it times out. */
export class StopRequests {
  readonly #context: ActorContext<{ readonly type: 'StopShardsTick' }>
  readonly #coordinator: CoordinatorClient
  readonly #pendingById = new Map<number, StopRequest>()
  #lastRequestId = 0

  constructor(context: ActorContext<{ type: 'StopShardsTick' }>, coordinator: CoordinatorClient) {
    this.#context = context
    this.#coordinator = coordinator
  }

  add({ shards, timeoutMs, replyTo }: StopShardsCommand, retryMs: number): void {
    const { system, timers } = this.#context
    const until = system.platform.clock.monotonicMs() + timeoutMs
    this.#pendingById.set(++this.#lastRequestId, { shards, epoch: 0, until, replyTo })
    const everyMs = retryMs / TICKS_PER_RETRY
    timers.startTimerWithFixedDelay('stop-shards', { type: 'StopShardsTick' }, everyMs)
    this.sendPending()
  }

  sendPending(): void {
    const now = this.#context.system.platform.clock.monotonicMs()
    for (const [request, { shards, epoch, until }] of this.#pendingById) {
      if (now >= until) this.#complete(request)
      else this.#coordinator.send({ type: 'StopShards', request, shards, epoch })
    }
  }

  onReply({ request, shards, epoch }: StoppingShards): void {
    const pending = this.#pendingById.get(request)
    if (pending === undefined) return
    pending.shards = shards
    pending.epoch = epoch
    if (shards.length === 0) this.#complete(request)
  }

  #complete(request: number): void {
    const completed = this.#pendingById.get(request)
    this.#pendingById.delete(request)
    if (this.#pendingById.size === 0) this.#context.timers.cancel('stop-shards')
    completed?.replyTo.tell(completed.shards)
  }
}

const TICKS_PER_RETRY = 10
