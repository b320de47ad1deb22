import type { ActorContext } from '@troupe/actor'
import { RateLimitedLog } from '@troupe/actor/spi'
import { readMajority, ReplicatorError, writeMajority } from '@troupe/replicator'
import type { Environment } from '../environment.ts'
import { type ShardId, tryShardOf } from '../shard-id.ts'
import { type IdSetKey, RememberedIdKeys } from './remembered-id-keys.ts'
import { type IdBatch, RememberedIdChanges } from './remembered-id-changes.ts'
import { StartQueue } from './start-queue.ts'

/** One allocation of a shard to this node. */
interface ShardEpoch {
  readonly shard: ShardId
  readonly epoch: number
}

/** A message that `RememberedEntities` sends itself through the region's mailbox. */
type RememberingMessage =
  | ({ readonly type: 'Load' } & ShardEpoch)
  | ({ readonly type: 'Loaded'; readonly reply: Reply } & ShardEpoch)
  | ({ readonly type: 'Written'; readonly reply: Reply } & ShardEpoch)
  /** Triggers the retry of a failed write. */
  | ({ readonly type: 'WriteFailed' } & ShardEpoch)
  /** These ids were added to or removed from a replicated set, by any node. */
  | { readonly type: 'Changed'; readonly name: string; readonly ids: readonly string[] }
  | { readonly type: 'StartDue' }

/** The outcome of reading or writing remembered ids. */
interface Reply {
  readonly type: string
  readonly reason?: string
  readonly cause?: unknown
}

function failedReply(cause: unknown): Reply {
  return { type: cause instanceof ReplicatorError ? cause.code : 'Failed', cause }
}

/** Wraps a `RememberingMessage` for the region's mailbox. */
export interface ToRemembering {
  readonly type: 'Remembering'
  readonly message: RememberingMessage
}

/** The operations that `RememberedEntities` needs from `EntityHost`. */
export interface EntityStarter {
  /** Whether the entity is running or still stopping. */
  isAlive(id: string): boolean
  /** False while this node may have lost its shards without knowing it. */
  mayWork(): boolean
  /** Starts an entity without a message. */
  start(id: string, shard: ShardId, epoch: number): void
  /** Starts the entity if messages are waiting. If `isLast`, it stops after them, because its shard is moving. */
  allowStart(id: string, epoch: number, isLast: boolean): void
}

interface Ending {
  /** Whether the entity called `passivate()`. */
  readonly isWish: boolean
  /** Whether messages are waiting for the entity's next incarnation. */
  readonly isAwaited: boolean
}

interface OpenShard {
  readonly epoch: number
  readonly changes: RememberedIdChanges
  /** Set during a handoff: the deadline for storing pending ids. */
  handOffUntil: number | undefined
}

/**
 * Restarts remembered entities without a message, after a handoff, a crash or a full cluster restart.
 *
 * Each shard's ids are in a replicated set, to which only its owner adds. An id is added before the entity first
 * starts, and removed when it passivates itself. If late updates from other nodes make the set and the running entities
 * differ, missing entities are started, and missing ids are added.
 */
export class RememberedEntities {
  readonly #log: RateLimitedLog
  readonly #context: ActorContext<ToRemembering>
  readonly #env: Environment
  readonly #host: EntityStarter
  readonly #keys: RememberedIdKeys
  readonly #openShards = new Map<ShardId, OpenShard>()
  /** Sets with ids that belong in another set, after a change of the shard count, `shardBy` or `spread`. */
  readonly #keysWithMisplacedIds = new Map<string, IdSetKey>()
  readonly #startQueue: StartQueue
  readonly #unsubscribe: () => void
  #failureCount = 0
  /** The unused part of the `startsPerSecond` budget, carried between ticks in thousandths of a start. */
  #startRateCredit = 0

  constructor(context: ActorContext<ToRemembering>, env: Environment, host: EntityStarter) {
    const { type, settings, data } = env
    this.#log = new RateLimitedLog(context.log, context.system.platform.clock)
    this.#context = context
    this.#env = env
    this.#host = host
    this.#keys = new RememberedIdKeys(type.name, settings.shards)
    if (type.isDaemon !== true && !data.isDurable(this.#keys.forShard(0).name)) {
      context.log.warn(
        { entityType: type.name },
        'remembered entities are stored only in memory and will not restart after a full cluster restart. Give DistributedData a durable store on every node',
      )
    }
    this.#startQueue = new StartQueue(settings.restartAfterMs)
    this.#unsubscribe = data.subscribePrefix(this.#keys.prefix, ({ name, changed }) => {
      const shard = this.#keys.shardOf(name)
      const ids = [...changed] as string[]
      if (shard === undefined || ids.some((id) => this.#shardOf(id) !== shard))
        this.#keysWithMisplacedIds.set(name, this.#keys.forName(name))
      else if (!this.#openShards.has(shard)) return
      context.self.tell(toRegionCommand({ type: 'Changed', name, ids }))
    })
    const tick = toRegionCommand({ type: 'StartDue' })
    context.timers.startTimerWithFixedDelay('start remembered', tick, TICK_MS)
  }

  // ---- shards ----

  /** Starts loading the remembered ids of a newly hosted shard. */
  openShard(shard: ShardId, epoch: number): void {
    if (this.#openShards.get(shard)?.epoch === epoch) return
    const changes = new RememberedIdChanges()
    this.#openShards.set(shard, { epoch, changes, handOffUntil: undefined })
    this.#loadIds({ shard, epoch })
  }

  /** Cancels the automatic starts in a shard that is being handed off. */
  beginHandOff(shard: ShardId): void {
    const open = this.#openShards.get(shard)
    if (open !== undefined) open.handOffUntil = this.#now() + this.#env.settings.handOffTimeoutMs
    this.#startQueue.removeShard(shard)
  }

  /** Whether the handoff must wait for pending writes, which the next owner would miss. False after `handOffUntil`. */
  delaysHandOff(shard: ShardId): boolean {
    const open = this.#openShards.get(shard)
    return (
      open?.handOffUntil !== undefined && !open.changes.isIdle && this.#now() < open.handOffUntil
    )
  }

  /** Stops tracking the shard. Its ids stay remembered. */
  closeShard(shard: ShardId): void {
    this.#openShards.delete(shard)
    this.#startQueue.removeShard(shard)
  }

  stop(): void {
    this.#unsubscribe()
    for (const shard of this.#openShards.keys()) this.closeShard(shard)
  }

  // ---- entities ----

  /** Whether the entity is queued for an automatic start, and so can start without storing its id. */
  isQueuedToStart(id: string): boolean {
    return this.#startQueue.has(id)
  }

  /** Returns true if the entity may start now. Otherwise stores its id, and calls `allowStart` afterwards. */
  requestStart(id: string, shard: ShardId, epoch: number): boolean {
    if (this.#startQueue.remove(id)) return true
    this.openShard(shard, epoch)
    const open = this.#openShards.get(shard)
    open?.changes.remember(id)
    // A stopping shard that still serves asks has to wait for this write too.
    if (open?.handOffUntil !== undefined) this.beginHandOff(shard)
    this.#writeNextBatch(shard)
    return false
  }

  /**
   * Forgets a stopped entity that passivated itself and has no waiting messages. Otherwise schedules its restart,
   * unless its shard is stopping.
   */
  onEntityStopped(id: string, shard: ShardId, how: Ending): void {
    const open = this.#openShards.get(shard)
    if (open === undefined) return
    if (how.isAwaited) this.#queueStart(id, shard)
    else if (how.isWish) {
      open.changes.forget(id)
      this.#writeNextBatch(shard)
    } else if (open.handOffUntil === undefined) this.#startQueue.addDelayed(id, shard, this.#now())
  }

  #queueStart(id: string, shard: ShardId): void {
    if (this.#openShards.get(shard)?.handOffUntil === undefined) this.#startQueue.add(id, shard)
  }

  /** Lets the entity start, now that its id is stored. */
  #allowStart(id: string, { shard, epoch }: ShardEpoch): void {
    this.#host.allowStart(id, epoch, this.#openShards.get(shard)?.handOffUntil !== undefined)
  }

  // ---- internal messages ----

  receive(message: RememberingMessage): void {
    switch (message.type) {
      case 'StartDue':
        return this.#startDueEntities()
      case 'Changed':
        for (const id of message.ids) this.#reconcileEntity(message.name, id)
        return
      case 'Load':
        if (this.#isOpenInEpoch(message)) this.#loadIds(message)
        return
      case 'Loaded':
        if (this.#isOpenInEpoch(message)) this.#onIdsLoaded(message, message.reply)
        return
      case 'Written':
        if (this.#isOpenInEpoch(message)) this.#onBatchWritten(message, message.reply)
        return
      case 'WriteFailed':
        if (!this.#isOpenInEpoch(message)) return
        this.#openShards.get(message.shard)?.changes.onBatchWritten(false)
        this.#writeNextBatch(message.shard)
        return
      default:
        message satisfies never
    }
  }

  #isOpenInEpoch({ shard, epoch }: ShardEpoch): boolean {
    return this.#openShards.get(shard)?.epoch === epoch
  }

  #startDueEntities(): void {
    if (!this.#host.mayWork()) return
    const credit = this.#startRateCredit + this.#env.settings.startsPerSecond * TICK_MS
    const max = Math.floor(credit / 1_000)
    this.#startRateCredit = credit % 1_000 || 0
    for (const { id, shard } of this.#startQueue.takeDue(max, this.#now())) {
      const epoch = this.#openShards.get(shard)?.epoch
      if (epoch !== undefined) this.#host.start(id, shard, epoch)
    }
  }

  /** Reconciles an entity with the changed set `name`. Changes can arrive late from a previous owner or a store. */
  #reconcileEntity(name: string, id: string): void {
    const shard = this.#shardOf(id) ?? this.#keys.shardOf(name)
    if (shard === undefined) return
    const memory = this.#openShards.get(shard)?.changes
    if (memory?.isLoaded !== true || memory.hasPendingChange(id)) return
    const isStored = this.#env.data.read(this.#keys.forName(name))?.has(id) === true
    const isHere = this.#host.isAlive(id) || this.#startQueue.has(id)
    if (isStored === isHere) return
    if (isStored && name === this.#keys.forShard(shard).name) this.#queueStart(id, shard)
    else if (isStored || name === this.#keys.forShard(shard).name) {
      memory.remember(id)
      this.#writeNextBatch(shard)
    }
  }

  // ---- reading ----

  /** Reads the shard's ids from a majority, so that no confirmed write is missed. */
  #loadIds({ shard, epoch }: ShardEpoch): void {
    const { data } = this.#env
    const consistency = readMajority({ timeoutMs: TIMEOUT_MS })
    const reading = data.get(this.#keys.forShard(shard), { consistency })
    const done = (reply: Reply) => toRegionCommand({ type: 'Loaded', shard, epoch, reply })
    this.#context.pipeToSelf(reading, done, (cause) => done(failedReply(cause)))
  }

  #onIdsLoaded({ shard, epoch }: ShardEpoch, reply: Reply): void {
    if (reply.type !== 'GetSuccess' && reply.type !== 'NotFound') {
      this.#logFailure('remembered entities could not be read', reply)
      this.#scheduleRetry(`load ${shard}`, { type: 'Load', shard, epoch })
      return
    }
    const { data } = this.#env
    const stored = data.read(this.#keys.forShard(shard))
    for (const id of stored?.values() ?? []) {
      // If `shardBy` throws, the entity stays in the shard that has stored it.
      if ((this.#shardOf(id) ?? shard) === shard && !this.#host.isAlive(id))
        this.#queueStart(id, shard)
    }
    const memory = this.#openShards.get(shard)?.changes
    for (const id of memory?.onIdsLoaded((each) => stored?.has(each) === true) ?? []) {
      this.#allowStart(id, { shard, epoch })
    }
    // Ids that have moved to this shard are stored in its set, and only then removed from the old one.
    for (const key of this.#keysWithMisplacedIds.values()) {
      const from = this.#keys.shardOf(key.name)
      const moved = [...(data.read(key)?.values() ?? [])].filter((id) => this.#shardOf(id) !== from)
      if (moved.length === 0 && from !== undefined) this.#keysWithMisplacedIds.delete(key.name)
      const own = moved.filter((id) => this.#shardOf(id) === shard)
      for (const id of own) this.#reconcileEntity(key.name, id)
      const copied = own.filter((id) => stored?.has(id))
      this.#removeFromOldSets(shard, copied, [key])
    }
    this.#writeNextBatch(shard)
  }

  // ---- writing ----

  #writeNextBatch(shard: ShardId): void {
    const open = this.#openShards.get(shard)
    const changes = open?.changes.takeBatch()
    if (open === undefined || changes === undefined) return
    const { epoch } = open
    const done = (reply: Reply) => toRegionCommand({ type: 'Written', shard, epoch, reply })
    this.#context.pipeToSelf(this.#storeChanges(shard, changes), done, (cause) =>
      done(failedReply(cause)),
    )
  }

  async #storeChanges(shard: ShardId, { remember, forget }: IdBatch): Promise<Reply> {
    this.#removeFromOldSets(shard, forget)
    return this.#env.data.update(
      this.#keys.forShard(shard),
      (ids) => {
        for (const id of remember) if (!ids.has(id)) ids.add(id)
        for (const id of forget) ids.remove(id)
      },
      { consistency: writeMajority({ timeoutMs: TIMEOUT_MS }) },
    )
  }

  #onBatchWritten({ shard, epoch }: ShardEpoch, reply: Reply): void {
    if (reply.type !== 'UpdateSuccess') {
      this.#logFailure('remembered entities could not be stored; new ones wait', reply)
      this.#scheduleRetry(`write ${shard}`, { type: 'WriteFailed', shard, epoch })
      return
    }
    this.#failureCount = 0
    const remembered = this.#openShards.get(shard)?.changes.onBatchWritten(true) ?? []
    // Keep a running entity's id in other shards' sets, or nodes that disagree on `shardBy` would endlessly remove each
    // other's entries.
    const added = remembered.filter((id) => !this.#host.isAlive(id))
    for (const id of added) {
      this.#queueStart(id, shard)
      this.#allowStart(id, { shard, epoch })
    }
    this.#removeFromOldSets(shard, added)
    this.#writeNextBatch(shard)
  }

  /** Removes ids of `shard` from the sets of other shards. */
  #removeFromOldSets(
    shard: ShardId,
    ids: readonly string[],
    keys: Iterable<IdSetKey> = this.#keysWithMisplacedIds.values(),
  ): void {
    for (const key of keys) {
      if (this.#keys.shardOf(key.name) === shard) continue
      const old = ids.filter((id) => this.#env.data.read(key)?.has(id) === true)
      if (old.length === 0) continue
      void this.#env.data.update(key, (set) => {
        for (const id of old) set.remove(id)
      })
    }
  }

  #scheduleRetry(timer: string, message: RememberingMessage): void {
    const { settings } = this.#env
    this.#context.timers.startSingleTimer(timer, toRegionCommand(message), settings.retryMs)
  }

  #logFailure(phrase: string, reply: Reply): void {
    const failures = ++this.#failureCount
    const { type } = this.#env
    const { reason = reply.type, cause } = reply
    this.#log.warn({ entityType: type.name, failures, reason, err: cause }, phrase)
  }

  #shardOf(id: string): ShardId | undefined {
    const { type, settings } = this.#env
    return tryShardOf(type, id, settings.shards)
  }

  #now(): number {
    return this.#context.system.platform.clock.monotonicMs()
  }
}

function toRegionCommand(message: RememberingMessage): ToRemembering {
  return { type: 'Remembering', message }
}

/** The interval between batches of automatic entity starts. */
const TICK_MS = 100
/** How long a read or write of remembered ids may take before it is tried again. */
const TIMEOUT_MS = 2_000
