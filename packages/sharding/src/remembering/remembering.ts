import type { ActorContext } from '@troupe/actor'
import { RateLimitedLog } from '@troupe/actor/spi'
import { readMajority, writeMajority } from '@troupe/replicator'
import type { Environment } from '../environment.ts'
import { type ShardId, tryShardOf } from '../shard-id.ts'
import { type MemoryKey, MemoryKeys } from './memory-keys.ts'
import { type MemoryChanges, ShardMemory } from './shard-memory.ts'
import { StartQueue } from './start-queue.ts'

/** One allocation of a shard to this node. */
interface Tenure {
  readonly shard: ShardId
  readonly epoch: number
}

/** A message that `Remembering` sends itself through the region's mailbox. */
type RememberingMessage =
  | ({ readonly type: 'Load' } & Tenure)
  | ({ readonly type: 'Loaded'; readonly reply: Reply } & Tenure)
  | ({ readonly type: 'Written'; readonly reply: Reply } & Tenure)
  /** Triggers the retry of a failed write. */
  | ({ readonly type: 'WriteFailed' } & Tenure)
  /** These ids were added to or removed from a replicated set, by any node. */
  | { readonly type: 'Changed'; readonly name: string; readonly ids: readonly string[] }
  | { readonly type: 'StartDue' }

/** The outcome of reading or writing remembered ids. */
interface Reply {
  readonly type: string
  readonly reason?: string
  readonly cause?: unknown
}

/** Wraps a `RememberingMessage` for the region's mailbox. */
export interface ToRemembering {
  readonly type: 'Remembering'
  readonly message: RememberingMessage
}

/** The operations that `Remembering` needs from `EntityHost`. */
export interface Rememberer {
  /** Whether the entity is running or still stopping. */
  isAlive(id: string): boolean
  /** False while this node may have lost its shards without knowing it. */
  mayWork(): boolean
  /** Starts an entity without a message. */
  start(id: string, shard: ShardId, epoch: number): void
  /** Starts the entity if messages are waiting. If `isLast`, it stops after them, because its shard is moving. */
  mayStart(id: string, epoch: number, isLast: boolean): void
}

interface Ending {
  /** Whether the entity called `passivate()`. */
  readonly isWish: boolean
  /** Whether messages are waiting for the entity's next incarnation. */
  readonly isAwaited: boolean
}

interface OpenShard {
  readonly epoch: number
  readonly memory: ShardMemory
  /** Set during a handoff: the deadline for storing pending ids. */
  leavesBy: number | undefined
}

/**
 * Restarts remembered entities without a message, after a handoff, a crash or a full cluster restart.
 *
 * Each shard's ids are in a replicated set, to which only its owner adds. An id is added before the entity first
 * starts, and removed when it passivates itself. If late updates from other nodes make the set and the running entities
 * differ, missing entities are started, and missing ids are added.
 */
export class Remembering {
  readonly #log: RateLimitedLog
  readonly #context: ActorContext<ToRemembering>
  readonly #env: Environment
  readonly #host: Rememberer
  readonly #keys: MemoryKeys
  readonly #open = new Map<ShardId, OpenShard>()
  /** Sets with ids that belong in another set, after a change of the shard count, `shardBy` or `spread`. */
  readonly #oldKeys = new Map<string, MemoryKey>()
  readonly #starts: StartQueue
  readonly #unsubscribe: () => void
  #failures = 0
  /** The unused part of the `startsPerSecond` budget, carried between ticks in thousandths of a start. */
  #startCredit = 0

  constructor(context: ActorContext<ToRemembering>, env: Environment, host: Rememberer) {
    const { type, settings, data } = env
    this.#log = new RateLimitedLog(context.log, context.system.platform.clock)
    this.#context = context
    this.#env = env
    this.#host = host
    this.#keys = new MemoryKeys(type.name, settings.shards)
    if (type.isDaemon !== true && !data.isDurable(this.#keys.of(0).name)) {
      context.log.warn(
        { entityType: type.name },
        'remembered entities are stored only in memory and will not restart after a full cluster restart. Give DistributedData a durable store on every node',
      )
    }
    this.#starts = new StartQueue(settings.restartAfterMs)
    this.#unsubscribe = data.subscribePrefix(this.#keys.prefix, ({ name, changed }) => {
      const shard = this.#keys.shardOf(name)
      const ids = [...changed] as string[]
      if (shard === undefined || ids.some((id) => this.#shardOf(id) !== shard))
        this.#oldKeys.set(name, this.#keys.named(name))
      else if (!this.#open.has(shard)) return
      context.self.tell(wrap({ type: 'Changed', name, ids }))
    })
    context.timers.startTimerWithFixedDelay('start remembered', wrap({ type: 'StartDue' }), TICK_MS)
  }

  // ---- shards ----

  /** Starts loading the remembered ids of a newly hosted shard. */
  open(shard: ShardId, epoch: number): void {
    if (this.#open.get(shard)?.epoch === epoch) return
    this.#open.set(shard, { epoch, memory: new ShardMemory(), leavesBy: undefined })
    this.#load({ shard, epoch })
  }

  /** Cancels the automatic starts in a shard that is being handed off. */
  leave(shard: ShardId): void {
    const open = this.#open.get(shard)
    if (open !== undefined) open.leavesBy = this.#now() + this.#env.settings.handOffTimeoutMs
    this.#starts.removeShard(shard)
  }

  /** Whether the handoff must wait for pending writes, which the next owner would miss. False after `leavesBy`. */
  holds(shard: ShardId): boolean {
    const open = this.#open.get(shard)
    return open?.leavesBy !== undefined && !open.memory.isIdle && this.#now() < open.leavesBy
  }

  /** Stops tracking the shard. Its ids stay remembered. */
  close(shard: ShardId): void {
    this.#open.delete(shard)
    this.#starts.removeShard(shard)
  }

  stop(): void {
    this.#unsubscribe()
    for (const shard of this.#open.keys()) this.close(shard)
  }

  // ---- entities ----

  /** Whether the entity is queued for an automatic start, and so can start without storing its id. */
  isKnown(id: string): boolean {
    return this.#starts.has(id)
  }

  /** Returns true if the entity may start now. Otherwise stores its id, and calls `mayStart` afterwards. */
  claim(id: string, shard: ShardId, epoch: number): boolean {
    if (this.#starts.remove(id)) return true
    this.open(shard, epoch)
    const open = this.#open.get(shard)
    open?.memory.remember(id)
    // A stopping shard that still serves asks has to wait for this write too.
    if (open?.leavesBy !== undefined) this.leave(shard)
    this.#write(shard)
    return false
  }

  /**
   * Forgets a stopped entity that passivated itself and has no waiting messages. Otherwise schedules its restart,
   * unless its shard is stopping.
   */
  ended(id: string, shard: ShardId, how: Ending): void {
    const open = this.#open.get(shard)
    if (open === undefined) return
    if (how.isAwaited) this.#due(id, shard)
    else if (how.isWish) {
      open.memory.forget(id)
      this.#write(shard)
    } else if (open.leavesBy === undefined) this.#starts.addAfterRest(id, shard, this.#now())
  }

  #due(id: string, shard: ShardId): void {
    if (this.#open.get(shard)?.leavesBy === undefined) this.#starts.add(id, shard)
  }

  /** Lets the entity start, now that its id is stored. */
  #mayStart(id: string, { shard, epoch }: Tenure): void {
    this.#host.mayStart(id, epoch, this.#open.get(shard)?.leavesBy !== undefined)
  }

  // ---- internal messages ----

  receive(message: RememberingMessage): void {
    switch (message.type) {
      case 'StartDue':
        return this.#startDue()
      case 'Changed':
        for (const id of message.ids) this.#putRight(message.name, id)
        return
      case 'Load':
        if (this.#isOpen(message)) this.#load(message)
        return
      case 'Loaded':
        if (this.#isOpen(message)) this.#loaded(message, message.reply)
        return
      case 'Written':
        if (this.#isOpen(message)) this.#written(message, message.reply)
        return
      case 'WriteFailed':
        if (!this.#isOpen(message)) return
        this.#open.get(message.shard)?.memory.written(false)
        this.#write(message.shard)
        return
      default:
        message satisfies never
    }
  }

  #isOpen({ shard, epoch }: Tenure): boolean {
    return this.#open.get(shard)?.epoch === epoch
  }

  #startDue(): void {
    if (!this.#host.mayWork()) return
    const credit = this.#startCredit + this.#env.settings.startsPerSecond * TICK_MS
    const max = Math.floor(credit / 1_000)
    this.#startCredit = credit % 1_000 || 0
    for (const { id, shard } of this.#starts.take(max, this.#now())) {
      const epoch = this.#open.get(shard)?.epoch
      if (epoch !== undefined) this.#host.start(id, shard, epoch)
    }
  }

  /** Reconciles an entity with the changed set `name`. Changes can arrive late from a previous owner or a store. */
  #putRight(name: string, id: string): void {
    const shard = this.#shardOf(id) ?? this.#keys.shardOf(name)
    if (shard === undefined) return
    const memory = this.#open.get(shard)?.memory
    if (memory?.isLoaded !== true || memory.isChanging(id)) return
    const isStored = this.#env.data.read(this.#keys.named(name))?.has(id) === true
    const isHere = this.#host.isAlive(id) || this.#starts.has(id)
    if (isStored === isHere) return
    if (isStored && name === this.#keys.of(shard).name) this.#due(id, shard)
    else if (isStored || name === this.#keys.of(shard).name) {
      memory.remember(id)
      this.#write(shard)
    }
  }

  // ---- reading ----

  /** Reads the shard's ids from a majority, so that no confirmed write is missed. */
  #load({ shard, epoch }: Tenure): void {
    const { data } = this.#env
    const done = (reply: Reply) => wrap({ type: 'Loaded', shard, epoch, reply })
    this.#context.pipeToSelf(
      data.get(this.#keys.of(shard), { consistency: readMajority({ timeoutMs: TIMEOUT_MS }) }),
      done,
      (cause) => done({ type: 'Failed', cause }),
    )
  }

  #loaded({ shard, epoch }: Tenure, reply: Reply): void {
    if (reply.type !== 'GetSuccess' && reply.type !== 'NotFound') {
      this.#failed('remembered entities could not be read', reply)
      this.#tryAgain(`load ${shard}`, { type: 'Load', shard, epoch })
      return
    }
    const { data } = this.#env
    const stored = data.read(this.#keys.of(shard))
    for (const id of stored?.values() ?? []) {
      // If `shardBy` throws, the entity stays in the shard that has stored it.
      if ((this.#shardOf(id) ?? shard) === shard && !this.#host.isAlive(id)) this.#due(id, shard)
    }
    const memory = this.#open.get(shard)?.memory
    for (const id of memory?.loaded((each) => stored?.has(each) === true) ?? []) {
      this.#mayStart(id, { shard, epoch })
    }
    // Ids that have moved to this shard are stored in its set, and only then removed from the old one.
    for (const key of this.#oldKeys.values()) {
      const from = this.#keys.shardOf(key.name)
      const moved = [...(data.read(key)?.values() ?? [])].filter((id) => this.#shardOf(id) !== from)
      if (moved.length === 0 && from !== undefined) this.#oldKeys.delete(key.name)
      const own = moved.filter((id) => this.#shardOf(id) === shard)
      for (const id of own) this.#putRight(key.name, id)
      this.#leaveOldKeys(
        shard,
        own.filter((id) => stored?.has(id)),
        [key],
      )
    }
    this.#write(shard)
  }

  // ---- writing ----

  #write(shard: ShardId): void {
    const open = this.#open.get(shard)
    const changes = open?.memory.next()
    if (open === undefined || changes === undefined) return
    const { epoch } = open
    const done = (reply: Reply) => wrap({ type: 'Written', shard, epoch, reply })
    this.#context.pipeToSelf(this.#store(shard, changes), done, (cause) =>
      done({ type: 'Failed', cause }),
    )
  }

  async #store(shard: ShardId, { remember, forget }: MemoryChanges): Promise<Reply> {
    this.#leaveOldKeys(shard, forget)
    return this.#env.data.update(
      this.#keys.of(shard),
      (ids) => {
        for (const id of remember) if (!ids.has(id)) ids.add(id)
        for (const id of forget) ids.remove(id)
      },
      { consistency: writeMajority({ timeoutMs: TIMEOUT_MS }) },
    )
  }

  #written({ shard, epoch }: Tenure, reply: Reply): void {
    if (reply.type !== 'UpdateSuccess') {
      this.#failed('remembered entities could not be stored; new ones wait', reply)
      this.#tryAgain(`write ${shard}`, { type: 'WriteFailed', shard, epoch })
      return
    }
    this.#failures = 0
    const remembered = this.#open.get(shard)?.memory.written(true) ?? []
    // Keep a running entity's id in other shards' sets, or nodes that disagree on `shardBy` would endlessly remove each
    // other's entries.
    const added = remembered.filter((id) => !this.#host.isAlive(id))
    for (const id of added) {
      this.#due(id, shard)
      this.#mayStart(id, { shard, epoch })
    }
    this.#leaveOldKeys(shard, added)
    this.#write(shard)
  }

  /** Removes ids of `shard` from the sets of other shards. */
  #leaveOldKeys(
    shard: ShardId,
    ids: readonly string[],
    keys: Iterable<MemoryKey> = this.#oldKeys.values(),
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

  #tryAgain(timer: string, message: RememberingMessage): void {
    const { settings } = this.#env
    this.#context.timers.startSingleTimer(timer, wrap(message), settings.retryMs)
  }

  #failed(phrase: string, reply: Reply): void {
    const failures = ++this.#failures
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

function wrap(message: RememberingMessage): ToRemembering {
  return { type: 'Remembering', message }
}

/** The interval between batches of automatic entity starts. */
const TICK_MS = 100
/** How long a read or write of remembered ids may take before it is tried again. */
const TIMEOUT_MS = 2_000
