import type { ActorContext } from '@troupe/actor'
import { SparingLog } from '@troupe/actor/spi'
import { readMajority, writeMajority } from '@troupe/replicator'
import type { Environment } from '../environment.ts'
import { type ShardId, tryShardOf } from '../shard-id.ts'
import { type MemoryKey, MemoryKeys } from './memory-keys.ts'
import { type MemoryChanges, ShardMemory } from './shard-memory.ts'
import { StartQueue } from './start-queue.ts'

/** One stay of a shard on this node. */
interface Tenure {
  readonly shard: ShardId
  readonly epoch: number
}

/** What the memory of a region tells itself. */
type RememberingMessage =
  | ({ readonly type: 'Load' } & Tenure)
  | ({ readonly type: 'Loaded'; readonly reply: Reply } & Tenure)
  | ({ readonly type: 'Written'; readonly reply: Reply } & Tenure)
  /** Time to write again what could not be written. */
  | ({ readonly type: 'WriteFailed' } & Tenure)
  /** These ids have come into a stored set or gone from it, whoever did it. */
  | { readonly type: 'Changed'; readonly name: string; readonly ids: readonly string[] }
  | { readonly type: 'StartDue' }

/** What became of a read or write of remembered ids, and why. */
interface Reply {
  readonly type: string
  readonly reason?: string
  readonly cause?: unknown
}

/** In the mailbox of the region. */
export interface ToRemembering {
  readonly type: 'Remembering'
  readonly message: RememberingMessage
}

/** What the memory needs of those who run the entities. */
export interface Rememberer {
  /** Whether the entity runs, or is just ending. */
  isAlive(id: string): boolean
  /** False while this node may have lost its shards without knowing it. */
  mayWork(): boolean
  /** Starts an entity that nobody has told anything. */
  start(id: string, shard: ShardId, epoch: number): void
  /** The entity may start now, if messages wait for that. `isLast`: it has to end after them, for its shard moves. */
  mayStart(id: string, epoch: number, isLast: boolean): void
}

/** How an entity has ended. */
interface Ending {
  /** It has asked to. */
  readonly isWish: boolean
  /** There are messages for the next one. */
  readonly isAwaited: boolean
}

interface OpenShard {
  readonly epoch: number
  readonly memory: ShardMemory
  /** There when it is about to move: how long that waits for what has to be stored. */
  leavesBy: number | undefined
}

/**
 * Sees to it that entities come back without a message: after a move, a crash, or a new start of the
 * whole cluster.
 *
 * Their ids are in a replicated set for each shard. Only the shard's home writes to it: an id before
 * the entity starts for the first time, and its removal when the entity has asked to end. What is in the
 * set has to run here, and what runs here has to be in it; whenever the two differ, by what arrives late
 * from elsewhere, this is put right.
 */
export class Remembering {
  readonly #log: SparingLog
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
  /** The fraction of a start that earlier ticks have left, in thousandths. */
  #startCredit = 0

  constructor(context: ActorContext<ToRemembering>, env: Environment, host: Rememberer) {
    const { type, settings, data } = env
    this.#log = new SparingLog(context.log, context.system.platform.clock)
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

  /** The shard lives here from now on. */
  open(shard: ShardId, epoch: number): void {
    if (this.#open.get(shard)?.epoch === epoch) return
    this.#open.set(shard, { epoch, memory: new ShardMemory(), leavesBy: undefined })
    this.#load({ shard, epoch })
  }

  /** The shard is about to move: its entities end, and none starts by itself any more. */
  leave(shard: ShardId): void {
    const open = this.#open.get(shard)
    if (open !== undefined) open.leavesBy = this.#now() + this.#env.settings.handOffTimeoutMs
    this.#starts.removeShard(shard)
  }

  /** Whether a shard that is about to move has to wait: its next home would not know who has come and gone. */
  holds(shard: ShardId): boolean {
    const open = this.#open.get(shard)
    return open?.leavesBy !== undefined && !open.memory.isIdle && this.#now() < open.leavesBy
  }

  /** The shard moves on. Nobody is forgotten. */
  close(shard: ShardId): void {
    this.#open.delete(shard)
    this.#starts.removeShard(shard)
  }

  stop(): void {
    this.#unsubscribe()
    for (const shard of this.#open.keys()) this.close(shard)
  }

  // ---- entities ----

  /** Whether a message for `id`, which does not run, can be delivered without waiting for a write. */
  isKnown(id: string): boolean {
    return this.#starts.has(id)
  }

  /** True when `id` may start now. If not it is being stored, and `mayStart` will say when that is done. */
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

  /** An entity has ended. */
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

  /** It is stored now. */
  #mayStart(id: string, { shard, epoch }: Tenure): void {
    this.#host.mayStart(id, epoch, this.#open.get(shard)?.leavesBy !== undefined)
  }

  // ---- messages to itself ----

  receive(message: RememberingMessage): void {
    switch (message.type) {
      case 'StartDue':
        this.#startDue()
        return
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

  /** The set named `name` has changed, perhaps by others: late news from the shard's last home, or from a disk. */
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

  /** Reads from a majority, so that nobody is missing whom a majority has stored. */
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
    // A running entity keeps its other entries, or nodes that disagree on `shardBy` would remove each other's endlessly.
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

/** How often entities start that are due. */
const TICK_MS = 100
/** How long a read or write of remembered ids may take before it is tried again. */
const TIMEOUT_MS = 2_000
