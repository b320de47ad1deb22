import { timerTask } from '@troupe/actor/spi'
import type { Member, UniqueAddress } from '@troupe/cluster'
import { nodeKey } from '@troupe/cluster/spi'
import { BoundedCounter, type Crdt, type LWWRegister } from '@troupe/crdt'
import { grantCallsOf } from '@troupe/crdt/spi'
import { type ReadConsistency, writeAll, type WriteConsistency } from './consistency.ts'
import { Derivations } from './dataflow/derivations.ts'
import { type AnySource, isDerived } from './dataflow/derived.ts'
import { ImpureFold } from './dataflow/derived-fold.ts'
import { HeapWatch } from './driver/heap-usage.ts'
import { warnIfTypeUnlisted, UpdateCallback } from './driver/update-callback.ts'
import { DurableKeys } from './durable/durable-keys.ts'
import type { Header } from './durable/durable-record.ts'
import type { Counters, Environment } from './environment.ts'
import { ReplicatorError } from './errors.ts'
import { AntiEntropy } from './exchange/anti-entropy.ts'
import { ConvergenceProbe } from './exchange/convergence-probe.ts'
import { Dissemination, DeltaAssembler } from './exchange/dissemination.ts'
import { InitialSync } from './exchange/initial-sync.ts'
import { MemberView } from './exchange/member-view.ts'
import { type Peer, type PeerMetrics, REST_MS } from './exchange/peer.ts'
import { TombstoneHorizon } from './exchange/tombstone-horizon.ts'
import { WriteBatching } from './exchange/write-batching.ts'
import { Housekeeping, type LeaderStatus } from './housekeeping/housekeeping.ts'
import { rightsIn } from './housekeeping/value-pruner.ts'
import { type AnyKey, LWWRegisterKey } from './key.ts'
import { PendingReads, ReadReplies } from './quorum/pending-reads.ts'
import { PendingWrites } from './quorum/pending-writes.ts'
import { StartupQueue } from './quorum/startup-queue.ts'
import { TracedWrites } from './quorum/traced-writes.ts'
import type { FutureRecord } from './recovery/future-records.ts'
import { Recovery } from './recovery/recovery.ts'
import { SlotCopyMerger } from './recovery/slot-copy-merger.ts'
import { StaleDeletions } from './recovery/stale-deletions.ts'
import { type ReadResult, throwOnValueAccess, resultOf, type WriteResult } from './replies.ts'
import { isRuntimeKey, MESSAGE_BYTES_LIMIT } from './settings.ts'
import { type Listener, notificationOf, Subscriptions } from './subscriptions/subscriptions.ts'
import { type Entry, isRefusal, type MergeOutcome, ReplicaTable } from './table/replica-table.ts'
import type { MessageOf, ReplicatorMessage } from './wire/protocol.ts'

/**
 * Holds one node's replicas, and drives the replication protocol.
 *
 * Local calls, peer messages, ticks and membership changes all enter here, and are dispatched to the components.
 * Changes are applied immediately. `flush` sends them and notifies listeners once per turn; quorum writes and
 * acknowledgements are sent sooner.
 */
export class Replicator {
  readonly table: ReplicaTable
  readonly subscriptions: Subscriptions
  readonly members: MemberView
  readonly counters: Counters
  readonly durable: DurableKeys | undefined
  readonly convergenceProbe: ConvergenceProbe
  /** Counts and logs an exception from an application callback. */
  readonly callbackFailed = (error: unknown, derived?: string): void => {
    const count = this.counters.countRefusal('FunctionFailed')
    const { callbackLog, impurityLog, limitedLog } = this.#env
    const log = (error instanceof ImpureFold ? impurityLog : callbackLog) ?? limitedLog
    log.error({ err: error, derived, count }, 'replicated data callback failed')
  }
  readonly #env: Environment
  readonly #derivations: Derivations
  readonly #dissemination: Dissemination
  readonly #startupQueue: StartupQueue
  readonly #pendingWrites: PendingWrites
  #tracedWrites: TracedWrites | undefined
  readonly #batching = new WriteBatching()
  readonly #pendingReads: PendingReads
  readonly #readReplies: ReadReplies
  readonly #antiEntropy: AntiEntropy
  /** The values whose removed elements may still need `compactRemovals`. */
  readonly #valuesToCompact = new Set<Crdt>()
  readonly #recovery: Recovery | undefined
  readonly #otherCopies: SlotCopyMerger | undefined
  readonly #staleDeletions: StaleDeletions
  readonly #housekeeping: Housekeeping
  readonly #heapWatch: HeapWatch
  readonly #initialSync: InitialSync
  readonly #deltaAssembler = new DeltaAssembler(MESSAGE_BYTES_LIMIT)
  readonly #tombstoneHorizon: TombstoneHorizon
  readonly #resendTimer = timerTask(() => {
    this.#isResendScheduled = false
    this.#dissemination.requeueOverdue(this.#env.now())
    this.#env.requestFlush()
  })
  /** Flushes again for sends delayed by batching or a full link. */
  readonly #flushTimer = timerTask(() => {
    this.#isFlushScheduled = false
    this.#env.requestFlush()
  })
  #isResendScheduled = false
  #isFlushScheduled = false
  #isSendQueued = false
  #lastSender: { readonly from: UniqueAddress; readonly node: string } | undefined
  readonly #waiters = new Set<{ readonly isReached: () => boolean; readonly resolve: () => void }>()

  constructor(env: Environment) {
    const { settings } = env
    const subscriptions = new Subscriptions(this.callbackFailed)
    const removals = new TombstoneHorizon(settings.tombstoneMs, env.wallMs())
    const members = new MemberView(env.self, settings.areNeighbours)
    const table = new ReplicaTable(
      env.replica,
      settings,
      (entry, since) => this.#entryChanged(entry, since),
      env.audit,
    )
    const dissemination = new Dissemination(env, table, removals, (node) =>
      this.#housekeeping.peerSynced(node),
    )
    const durable = settings.durable && new DurableKeys(env, table, settings.durable)
    if (durable) table.isDurable = (name) => durable.isDurable(name)
    this.table = table
    this.subscriptions = subscriptions
    this.members = members
    this.counters = env.counters
    this.#env = env
    this.#tombstoneHorizon = removals
    this.#dissemination = dissemination
    this.durable = durable
    const stale = new StaleDeletions(env, table, members, dissemination, durable)
    this.#staleDeletions = stale
    this.#recovery = durable && new Recovery(env, table, durable, dissemination, stale)
    this.#startupQueue = new StartupQueue(env)
    this.#pendingWrites = new PendingWrites(env, dissemination)
    this.#pendingReads = new PendingReads(env, table, members, (name, part) =>
      this.#merge(name, part),
    )
    this.#readReplies = new ReadReplies(env, table)
    this.#antiEntropy = new AntiEntropy(env, table, members, dissemination, removals)
    this.#initialSync = new InitialSync(env, table, members, this.#antiEntropy)
    this.#housekeeping = new Housekeeping(env, table, members, dissemination, removals, durable)
    const slots = durable?.store.troupeSlots
    this.#otherCopies =
      slots &&
      this.#recovery &&
      new SlotCopyMerger(env, slots, members, this.#housekeeping, removals, this.#recovery)
    this.#heapWatch = new HeapWatch(env, table)
    this.#derivations = new Derivations({
      find: (key) => this.findEntry(key),
      subscriptions,
      failed: (name, error) => this.callbackFailed(error, name),
    })
    this.convergenceProbe = new ConvergenceProbe(
      (done) => this.#writeProbe(done),
      () => env.now(),
      settings.probeIntervalMs ?? Infinity,
    )
  }

  // ---- local reads and subscriptions ----

  /**
   * Returns the current entry of a key or derived value. Inside a listener called by `previewStoredKeys`, it returns the
   * value from disk without adding the key to the table.
   */
  entryOf(source: AnySource): Entry | undefined {
    if (isDerived(source)) {
      this.counters.derivedReads++
      return this.#derivations.find(source)
    }
    return (this.subscriptions.isPreviewing && this.#previewOf(source)) || this.findEntry(source)
  }

  /** Returns a key's stored value without restoring it, unless the table has the key or its type differs. */
  #previewOf({ name, type }: AnyKey): Entry | undefined {
    const entry = this.table.find(name) ? undefined : this.#recovery?.storedEntry(name)
    return entry?.type?.typeName === type.typeName ? entry : undefined
  }

  /**
   * Returns the key's entry, if any, and records the access for expiry. During startup, it first restores the key from
   * disk if recovery has postponed that. Counts and throws KEY_HAS_OTHER_TYPE.
   */
  findEntry(key: AnyKey): Entry | undefined {
    if (!this.members.hasRecovered) this.#recovery?.restoreOnAccess(key.name)
    try {
      const entry = this.table.entryOf(key)
      if (entry !== undefined) this.#housekeeping.entryRead(entry)
      return entry
    } catch (error) {
      this.counters.countRefusal('OtherType')
      throw error
    }
  }

  /** Lists the undeleted keys, including those on disk that are not restored yet because they may have expired. */
  keyNames(): IterableIterator<string> {
    const stored = [...(this.#recovery?.possiblyExpiredNames ?? [])].filter(
      (name) => !this.table.find(name),
    )
    return stored.length === 0 ? this.table.names() : [...this.table.names(), ...stored].values()
  }

  /** Calls `listener` now if the key exists or is deleted, and after each change. Returns a function that unsubscribes. */
  subscribe(source: AnySource, listener: Listener): () => void {
    const end = isDerived(source)
      ? this.#derivations.subscribe(source, listener)
      : this.#subscribeToKey(source, listener)
    // Request a flush, because a `whenNeeded` call may be waiting for this listener.
    this.#env.requestFlush()
    return end
  }

  #subscribeToKey(key: AnyKey, listener: Listener): () => void {
    const { typeName } = key.type
    const entry = this.findEntry(key)
    const end = this.subscriptions.subscribe(key.name, (notification) => {
      const { type } = notification.entry
      return type === undefined || type.typeName === typeName ? listener(notification) : undefined
    })
    if (entry !== undefined) this.subscriptions.notify(listener, notificationOf(entry, 0))
    return end
  }

  /** Subscribes `listener` to all keys starting with `prefix`, of any type. */
  subscribePrefix(prefix: string, listener: Listener): () => void {
    const end = this.subscriptions.subscribePrefix(prefix, listener)
    const previews = [...this.subscriptions.previews].filter(({ name }) => !this.table.find(name))
    for (const entry of [...this.table.entries, ...previews]) {
      if (entry.name.startsWith(prefix))
        this.subscriptions.notify(listener, notificationOf(entry, 0))
    }
    return end
  }

  /**
   * Passes the values on disk to their listeners while the initial sync is slow. These keys may have expired, so they
   * stay out of the table, from which they would spread to all nodes again. Bounded counters are skipped: their
   * listeners update them to grant rights, which would restore rights that have since been spent.
   */
  previewStoredKeys(): void {
    for (const name of this.#recovery?.possiblyExpiredNames ?? [])
      if (!this.table.find(name))
        this.subscriptions.preview(name, () => {
          const entry = this.#recovery?.storedEntry(name)
          return entry?.value instanceof BoundedCounter ? undefined : entry
        })
  }

  // ---- updates, deletions and quorum reads ----

  /**
   * Applies a write at once; `done` is called once, possibly before this returns, unless KEY_HAS_OTHER_TYPE or
   * ASYNC_UPDATE is thrown.
   */
  update(
    key: AnyKey,
    modify: (value: never) => unknown,
    consistency: WriteConsistency,
    done: (result: WriteResult) => void,
  ): void {
    const known = this.findEntry(key)
    this.counters.updates++
    if (known === undefined && this.table.isFull && !isRuntimeKey(key.name)) {
      this.counters.countRefusal('TooManyKeys')
      done({ type: 'Threw', cause: tooManyKeysError(key.name, this.table.size) })
      return
    }
    if (known === undefined) warnIfTypeUnlisted(this.#env, key)
    const from = known?.changes ?? 0
    const counter = known?.value instanceof BoundedCounter ? known.value : undefined
    const grantCalls = counter && grantCallsOf(counter)
    const callback = new UpdateCallback(this.#env)
    let thrown: { readonly cause: unknown } | undefined
    try {
      if (!this.table.update(key, (value) => callback.run(modify, value), this.#env.now())) {
        done({ type: 'Deleted' })
        return
      }
    } catch (cause) {
      thrown = { cause }
      // Log the error too, because callers easily ignore the reply.
      this.callbackFailed(cause)
    }
    const entry = known ?? this.table.find(key.name)
    const hasChanged = entry !== undefined && entry.changes > from
    if (hasChanged) this.#localWriteApplied(entry, from)
    const hasGranted = counter !== undefined && grantCallsOf(counter) !== grantCalls
    if (hasGranted && this.#housekeeping.granters.recordGrantCall(key.name))
      this.#housekeeping.grantsChanged()
    callback.reportMistakes(key, hasChanged)
    if (thrown !== undefined) done({ type: 'Threw', cause: thrown.cause })
    else if (entry === undefined) done({ type: 'Success' })
    else {
      // An update may change nothing because another node's equal write has reached only this node. So the quorum must
      // acknowledge the whole local value.
      if (!hasChanged && consistency.type !== 'WriteLocal') this.#queueUnsentChanges(entry)
      this.#startWrite(entry, hasChanged ? from : 0, entry.changes, consistency, done)
    }
  }

  /** Deletes `key`, and calls `done` with the result. */
  delete(key: AnyKey, consistency: WriteConsistency, done: (result: WriteResult) => void): void {
    this.findEntry(key)
    const from = this.table.find(key.name)?.changes ?? 0
    const entry = this.table.delete(key.name, this.#env.now(), this.#env.wallMs())
    if (entry === undefined) {
      done({ type: 'Deleted' })
      return
    }
    this.#localWriteApplied(entry, from)
    this.#startWrite(entry, from, entry.changes, consistency, done)
  }

  /** Merges as many peers' values of `key` as `consistency` requires into the local replica, then calls `done`. */
  read(key: AnyKey, consistency: ReadConsistency, done: (result: ReadResult) => void): void {
    const { name } = key
    const isDeleted = this.findEntry(key)?.isDeleted === true
    if (consistency.type === 'ReadLocal' || isDeleted) {
      done({ type: 'Success' })
      return
    }
    if (this.#env.hasLeft()) return done(NO_QUORUM)
    const start = (timeoutMs: number): void => {
      const { others, needed } = this.#quorumFor(consistency)
      this.#pendingReads.start({
        name,
        others,
        needed,
        timeoutMs,
        isMajority: consistency.type === 'ReadMajority',
        done: (outcome) => done(resultOf(outcome)),
      })
    }
    const isReady = (): boolean => this.#canRead(consistency)
    // Sharding retries after a pause, in which the other nodes of a cold start can join before the first allocation.
    if (isReady() || isRuntimeKey(name)) start(consistency.timeoutMs)
    else
      this.#startupQueue.addWithTimeout(consistency.timeoutMs, isReady, start, () =>
        done(NO_QUORUM),
      )
  }

  /** Whether a quorum read can start. Until this node is synced, its peers alone must form the quorum. */
  #canRead(consistency: ReadConsistency): boolean {
    const { members } = this
    if (members.isSynced) return true
    const { others, needed } = members.quorumFor(consistency, () => 0, this.#env.now())
    return members.hasJoined && needed > 0 && needed <= others.length
  }

  /** Calls `update` once the initial sync has finished. Returns false if too many calls are waiting. */
  afterSync(name: string, update: () => void): boolean {
    const drop = (): void => this.#reportWriteAfterLeave(name)
    if (!this.#env.hasLeft())
      return this.#startupQueue.add({ isReady: () => this.members.isSynced, run: update, drop })
    drop()
    return true
  }

  #reportWriteAfterLeave(key: string): void {
    if (isRuntimeKey(key)) return
    this.#env.limitedLog.warn({ key, count: this.counters.countRefusal('NodeLeft') }, TOO_LATE)
  }

  /** Under `strict: 'warnings'`, makes the reply throw a helpful error if it is mistaken for the value. */
  guardAgainstMisuse<Reply extends { readonly type: string }>(reply: Reply): Reply {
    return this.#env.tracer?.listener.isStrict ? throwOnValueAccess(reply) : reply
  }

  get limitedLog(): Environment['limitedLog'] {
    return this.#env.limitedLog
  }

  #quorumFor(consistency: WriteConsistency | ReadConsistency): ReturnType<MemberView['quorumFor']> {
    return this.members.quorumFor(
      consistency,
      (bound) => this.#env.randomBelow(bound),
      this.#env.now(),
    )
  }

  #localWriteApplied(entry: Entry, from: number): void {
    this.#housekeeping.entryWritten(entry)
    this.#dissemination.queueLocalWrite(entry, from)
    this.#env.requestFlush()
  }

  #queueUnsentChanges(entry: Entry): void {
    if (entry.queuedUpTo === entry.changes) return
    this.#dissemination.queueUnsentChanges(entry)
    this.#env.requestFlush()
  }

  #startWrite(
    entry: Entry,
    from: number,
    upTo: number,
    consistency: WriteConsistency,
    reply: (result: WriteResult) => void,
  ): void {
    const done =
      this.#env.tracer === undefined
        ? reply
        : this.#traceWrite({ name: entry.name, from, upTo }, consistency, reply)
    if (this.#wouldBeLostAtShutdown(entry.name, consistency)) {
      this.#reportWriteAfterLeave(entry.name)
      return done(NO_QUORUM)
    }
    // Wait for the local store only after the quorum. That costs no time, since the store's write runs meanwhile.
    const doneHere = (result: WriteResult): void => {
      if (this.durable === undefined) done(result)
      else {
        this.durable.whenStored(entry, upTo, (isStored) =>
          done(isStored ? result : { type: 'StoreFailure' }),
        )
      }
    }
    if (consistency.type === 'WriteLocal') {
      this.#batching.countWrite()
      doneHere({ type: 'Success' })
      return
    }
    const start = (timeoutMs: number): void => {
      const { others, needed } = this.#quorumFor(consistency)
      this.#pendingWrites.start({
        entry,
        from,
        upTo,
        others,
        needed,
        timeoutMs,
        isMajority: consistency.type === 'WriteMajority',
        done: (outcome) => doneHere(resultOf(outcome)),
      })
      this.#sendNow()
    }
    const isReady = (): boolean => this.members.hasJoined
    if (isReady()) return start(consistency.timeoutMs)
    const startLater = (leftMs: number): void => {
      // The peers were added after the write. Unless their backlogs include it, they would count as having it.
      this.#dissemination.queueUnsentChanges(entry, from)
      start(leftMs)
    }
    this.#startupQueue.addWithTimeout(consistency.timeoutMs, isReady, startLater, () =>
      doneHere(NO_QUORUM),
    )
  }

  /** Whether a write would end with this process. After the leave, only the local store can still keep one. */
  #wouldBeLostAtShutdown(name: string, { type }: WriteConsistency): boolean {
    if (this.durable?.isClosed === true && this.durable.isDurable(name)) return true
    return this.#env.hasLeft() && (type !== 'WriteLocal' || this.durable?.isDurable(name) !== true)
  }

  /** Reports a write to the timeline of `troupe dev`. Returns the function to call with its result. */
  #traceWrite(
    write: { readonly name: string; readonly from: number; readonly upTo: number },
    { type }: WriteConsistency,
    reply: (result: WriteResult) => void,
  ): typeof reply {
    const { tracer } = this.#env
    const listener = tracer?.listener.wrote?.(write.name, type, tracer.sender)
    if (listener === undefined) return reply
    this.#tracedWrites ??= new TracedWrites(this.#dissemination)
    this.#tracedWrites.add({ ...write, waiting: new Set(this.#dissemination.nodeKeys), listener })
    return (result) => {
      const problem = result.type === 'Shortfall' ? result.reason : result.type
      listener.ended(result.type === 'Success' ? undefined : problem)
      reply(result)
    }
  }

  /** Called by the table after every change, local or merged. */
  #entryChanged(entry: Entry, since: number): void {
    this.durable?.entryChanged(entry)
    if (entry.counterIncarnation?.hasMetadataChanged === true) {
      entry.counterIncarnation.hasMetadataChanged = false
      this.durable?.scheduleSnapshot(entry.name)
    }
    if (entry.value?.compactRemovals !== undefined) this.#valuesToCompact.add(entry.value)
    this.#heapWatch.entryChanged()
    if (since === 0) this.#housekeeping.entryAdded(entry)
    if (this.subscriptions.entryChanged(entry, since)) this.#env.requestFlush()
    const { tracer } = this.#env
    if (tracer !== undefined && !isRuntimeKey(entry.name))
      tracer.listener.stepped?.(`the replica of ${entry.name} changed`)
  }

  // ---- sending ----

  /** Ends a turn: sends queued messages, starts store writes, notifies listeners and checks the `when` conditions. */
  flush(): void {
    this.#send()
    if (!this.#isResendScheduled && this.#dissemination.hasPendingMessages) {
      this.#isResendScheduled = true
      this.#env.timers.start(this.#resendTimer, this.#env.settings.resendMs / 2)
    }
    this.durable?.flush()
    this.#housekeeping.announceGrants()
    this.subscriptions.flush()
    if (this.#waiters.size > 0) {
      for (const each of Array.from(this.#waiters))
        if (each.isReached() && this.#waiters.delete(each)) each.resolve()
    }
    if (this.#readReplies.flush()) this.#flushLater()
  }

  #flushLater(): void {
    if (this.#isFlushScheduled) return
    this.#isFlushScheduled = true
    this.#env.timers.start(this.#flushTimer, REST_MS)
  }

  /** Sends before the end of the turn, which may be a whole event loop iteration away: a caller is waiting. */
  #sendNow(): void {
    if (this.#isSendQueued) return
    this.#isSendQueued = true
    this.#env.queueMicrotask(() => {
      this.#isSendQueued = false
      this.#send()
    })
  }

  #send(): void {
    const now = this.#env.now()
    const isMerging = this.#pendingWrites.isEmpty && this.#batching.shouldDelay(now)
    if (this.#dissemination.flush(now, isMerging)) this.#flushLater()
    this.#pendingWrites.sendUnsentWrites(now)
    this.#dissemination.flushAcknowledgements()
  }

  // ---- messages from other replicas ----

  receive(from: UniqueAddress, message: ReplicatorMessage): void {
    // Cache the node key: consecutive messages usually share a sender, and each new string would need hashing.
    if (from !== this.#lastSender?.from) this.#lastSender = { from, node: nodeKey(from) }
    const { node } = this.#lastSender
    if (!this.members.acceptsMessagesFrom(node)) {
      this.counters.countRefusal('UnknownNode')
      return
    }
    switch (message.type) {
      case 'Delta':
        this.#deltaReceived(from, node, message)
        return
      case 'Piece':
        this.#deltaAssembler.addPiece(node, message.number, message.state)
        return
      case 'Deletion':
        if (this.#staleDeletions.admitDeletion(message.name, message.deletedAt))
          this.#applyAndForward(message.name, node, () =>
            this.table.delete(message.name, this.#env.now(), message.deletedAt),
          )
        this.#acknowledgeWhenStored(from, message)
        return
      case 'Complete':
        this.#syncCompleted(from, node, message)
        return
      case 'Ack':
        this.#ackReceived(node, message.numbers)
        return
      case 'Refused':
        this.#refusalReceived(node, message)
        return
      case 'Read':
        // Do not reply before the initial sync ends: a restart may have lost acknowledged writes.
        if (this.members.isSynced) this.#readReplies.replyTo(from, message)
        return
      case 'ReadPart':
        this.#pendingReads.partReceived(node, message)
        return
      case 'ReadAnswer':
        this.#pendingReads.replyReceived(node, message, (name) =>
          this.#staleDeletions.isRevoked(name),
        )
        return
      case 'Step':
        this.#housekeeping.stepReceived(from, message)
        return
      case 'StepTaken':
        this.#housekeeping.stepReplyReceived(node, message)
        return
      case 'Forget':
        this.#housekeeping.valuePruner.forgetReplicas(() => message.replicas)
        return
      case 'Ages':
        this.#housekeeping.factsReceived(from, message)
        return
      case 'AgesTaken':
        this.#housekeeping.factSender.ackReceived(node, message.number)
        this.#housekeeping.inheritRights()
        return
      case 'Root':
        if (message.isNew) this.#dissemination.peer(node)?.restartInitialSync()
        else this.#initialSync.peerBecameReady(node)
        if (message.isNew || this.#initialSync.mayCompareWith(node))
          this.#antiEntropy.rootReceived(node, message.digest)
        return
      case 'Look':
        this.#antiEntropy.digestRequestReceived(node, message)
        return
      case 'Parts':
      case 'Items':
        this.#antiEntropy.digestReplyReceived(node, message)
        return
      case 'Wanted':
        this.#antiEntropy.dataRequestReceived(node, message)
        return
      default:
        return message satisfies never
    }
  }

  /** Merges received state. `source` is the sending node, or undefined for a read reply. */
  #merge(name: string, message: MessageOf<'Delta' | 'ReadPart'>, source?: string): MergeOutcome {
    const { valueType, state, layout } = message
    const hasRights = valueType === BoundedCounter.typeName
    const before = hasRights ? rightsIn(this.table.find(name)) : 0
    const outcome = this.#applyAndForward(name, source, () =>
      this.table.merge(name, valueType, state, this.#env.now(), layout),
    )
    if (isRefusal(outcome)) this.counters.countRefusal(outcome)
    const marked = layout?.length ? this.table.find(name) : undefined
    if (marked?.counterIncarnation?.hasDiscardedCounts === true) {
      marked.counterIncarnation.hasDiscardedCounts = false
      for (const node of this.#dissemination.nodeKeys)
        this.#dissemination.queueFullState(node, [marked])
      this.#env.requestFlush()
    }
    const entry = hasRights && this.table.find(name)
    if (entry && rightsIn(entry) > before)
      this.#housekeeping.valuePruner.returnDuplicatedRights(
        entry,
        before,
        this.#housekeeping.isMember,
      )
    // This node inherits the bounded counter rights of its previous process. More of those can arrive late, from
    // another node's store, so check after each change.
    if (entry && outcome === 'Changed') this.#housekeeping.inheritRights([entry])
    return outcome
  }

  /** Runs `take` to apply a received change, and forwards anything new if `areNeighbours` is set. */
  #applyAndForward<T>(name: string, source: string | undefined, take: () => T): T {
    // Data from the initial sync needs no forwarding, since the other nodes have it.
    const isNews =
      this.members.isSynced || (source !== undefined && this.members.hasSyncedFrom(source))
    if (!this.#dissemination.forwardsChanges || !isNews) return take()
    // Send the pending deltas before merging. A delta built afterwards would include the received change, and send it
    // back to its source.
    this.#dissemination.flush(this.#env.now())
    const from = this.table.find(name)?.changes ?? 0
    const result = take()
    const entry = this.table.find(name)
    if (entry !== undefined && entry.changes > from) {
      this.#dissemination.forward(entry, from, source)
      this.#env.requestFlush()
    }
    return result
  }

  /** Handles the end of the initial sync from `node`. */
  #syncCompleted(from: UniqueAddress, node: string, message: MessageOf<'Complete'>): void {
    const wasComplete = this.members.isSynced
    this.members.syncFinishedFrom(node)
    if (!wasComplete && this.members.isSynced) this.table.buildDigestTrees()
    this.#tombstoneHorizon.adoptHorizon(message.forgottenBefore)
    for (const { name, ...values } of this.#dissemination.differentSettings(node, message)) {
      const fields = { self: this.#env.self.address, node: from.address, ...values }
      this.#env.log.warn(fields, SETTINGS_DIFFER[name])
    }
    this.#acknowledge(from, message.number)
    // Skip this node's own comparison: the peer has already compared both replicas, and requested what it lacked.
    this.#dissemination.peer(node)?.comparisonFinished()
    this.#initialSync.requestMissingData()
    this.#startupQueue.runReadyCalls()
  }

  #deltaReceived(from: UniqueAddress, node: string, message: MessageOf<'Delta'>): void {
    const { name, number, pieces, layout } = message
    const state = this.#deltaAssembler.assemble(node, number, pieces, message.state)
    // A piece was lost. Without an acknowledgement, the sender resends the delta.
    if (state === undefined) return
    this.counters.deltasReceived++
    this.counters.bytesReceived += state.length + (layout?.length ?? 0) + name.length
    const outcome = this.#merge(name, pieces === 0 ? message : { ...message, state }, node)
    if (isRefusal(outcome)) {
      if (outcome === 'StampTooFarAhead') this.members.futureStampReceived(node, this.#env.now())
      this.#env.post(from, { type: 'Refused', number, reason: outcome })
      const count = this.counters.refusals.get(outcome) ?? 0
      const fields = { from: from.address, key: name, reason: outcome, count }
      this.#env.limitedLog.warn(fields, 'replicated changes refused')
      return
    }
    const deleted = outcome === 'Deleted' && this.table.find(name)
    if (deleted) this.#dissemination.queueFullState(node, [deleted])
    this.#acknowledgeWhenStored(from, message)
  }

  /** Acknowledges a received change. For a durable key without `writeBehindMs`, waits until it is stored. */
  #acknowledgeWhenStored(
    from: UniqueAddress,
    { name, number }: MessageOf<'Delta' | 'Deletion'>,
  ): void {
    const entry = this.durable && this.table.find(name)
    if (entry === undefined) {
      this.#acknowledge(from, number)
      return
    }
    this.durable?.whenStored(entry, entry.changes, (isStored) => {
      if (isStored) this.#acknowledge(from, number)
      else this.#env.post(from, { type: 'Refused', number, reason: 'NotStored' })
    })
  }

  #acknowledge(to: UniqueAddress, number: number): void {
    this.#dissemination.acknowledge(to, number)
    this.#sendNow()
    this.#env.requestFlush()
  }

  #ackReceived(node: string, numbers: readonly number[]): void {
    const now = this.#env.now()
    for (const number of numbers) {
      const sent = this.#dissemination.peer(node)?.ackReceived(number, now)
      if (sent !== undefined) this.#tracedWrites?.ackReceived(node, sent)
      if (sent !== undefined) this.#pendingWrites.ackReceived(node, sent)
    }
    this.#env.requestFlush()
  }

  #refusalReceived(node: string, { number, reason }: MessageOf<'Refused'>): void {
    if (reason === 'NotStored') {
      // The message stays unacknowledged, so it is resent later.
      const sent = this.#dissemination.peer(node)?.inFlightMessage(number)
      if (sent !== undefined) this.#pendingWrites.storeFailureReceived(node, sent)
      return
    }
    if (reason === 'StampTooFarAhead') this.members.ownStampRefusedBy(node, this.#env.now())
    const sent = this.#dissemination.refusalReceived(node, number)
    if (sent?.name !== undefined) this.#pendingWrites.refusalReceived(node, sent.name)
    this.#env.requestFlush()
  }

  // ---- loading durable keys ----

  /**
   * Loads durable keys. It must finish before writes, ticks and membership changes. Rejects with STORE_NOT_LOADED, and
   * can then be retried.
   */
  async load(): Promise<void> {
    const [recovery, others, { members }] = [this.#recovery, this.#otherCopies, this]
    const before = await recovery?.load(others && (() => others.readSlotHeaders()))
    this.#housekeeping.storeLoaded(before)
    if (recovery === undefined || (before === undefined && others === undefined)) return
    if (before !== undefined) this.#tombstoneHorizon.adoptStoreHorizon(before.aliveAt)
    members.hasRecovered = false
    // A node whose clock is behind has refused its peers' data. If they depart meanwhile, it needs their copies.
    const hasSynced = (): boolean => members.hasSyncedFromAll && !(others && members.wasClockBehind)
    this.when(hasSynced, () => void this.#recover(recovery, before))
  }

  /** Restores or discards the remaining stored records, once the peers' data has arrived. */
  async #recover(recovery: Recovery, before: Header | undefined): Promise<void> {
    // The other copies come first, because they show whether this node's own is outdated.
    const hasMerged = this.#otherCopies && (await this.#otherCopies.mergeAtStart(before))
    const outlivedMs = before && this.#housekeeping.rejoinWithStoredCopy(before)
    const outcome = await recovery.resolveDeferredRecords({
      forgottenBefore: this.#forgottenBefore,
      outlivedMs,
    })
    await recovery.futureRecords.restoreOrDiscard((record) => this.#mayDiscard(record))
    // Store the merged data before the header says that this copy replaces theirs.
    if (hasMerged) await this.durable?.drain()
    this.durable?.markUpToDate()
    if (this.members.hasSyncedFromAny) this.table.buildDigestTrees()
    this.members.hasRecovered = true
    this.subscriptions.endPreviews((name) => this.table.find(name) !== undefined)
    this.#housekeeping.recoveryFinished(before, outcome?.isTakenBack !== false)
    if (this.#housekeeping.rightsInheritance.hasPredecessorEnded)
      void this.#inheritPredecessorRights()
    this.#watchDepartures(recovery)
    this.#startupQueue.runReadyCalls()
    this.#env.requestFlush()
    if (outcome === undefined) return
    for (const _ of outcome.lost) this.counters.countRefusal('AwayTooLong')
    const { awayMs, isTakenBack, keys, lost } = outcome
    const { log } = this.#env
    const fields = { awayMs, keys, lost: lost.length, names: lost.slice(0, NAMES_MAX) }
    if (isTakenBack) log.info(fields, 'durable keys restored after a long downtime')
    else
      log.warn(
        fields,
        'stale durable keys replaced by the state of the cluster after a long downtime',
      )
  }

  /**
   * Whether to give up a record from the future instead of waiting for it: a cluster has kept running without it, or
   * its key is no longer durable.
   */
  #mayDiscard({ key, writer }: FutureRecord): boolean {
    if (this.durable?.isDurable(key) !== true) return true
    const isOutlived =
      this.#otherCopies?.hasSyncedWithRunningCluster === true ||
      this.#housekeeping.msSinceDeparture(writer) !== undefined
    return isOutlived && !this.members.isClockBehind
  }

  /** Merges the copies of departed members whenever they may have formed a quorum without this node. */
  #watchDepartures(recovery: Recovery): void {
    const others = this.#otherCopies
    if (others === undefined) return
    const merge = async (): Promise<void> => {
      if (await others.mergeDeparted()) {
        await recovery.futureRecords.restoreOrDiscard((record) => this.#mayDiscard(record))
        await this.durable?.drain()
        this.#housekeeping.announceRestoredCopies()
      }
      this.#watchDepartures(recovery)
    }
    others.whenQuorumDeparted(() => void merge())
  }

  /** Describes the stored writes from the future that recovery is waiting for, if any. */
  get recoveryProblem(): string | undefined {
    return this.#recovery?.futureRecords.problem
  }

  async #inheritPredecessorRights(): Promise<void> {
    await this.durable?.drain()
    this.#housekeeping.rightsInheritance.isHeaderReplaced = this.durable?.lastError === undefined
    this.#housekeeping.inheritRights()
  }

  /** Declares that the store's previous process has been terminated. A launcher calls this before the node joins. */
  predecessorIsGone(): void {
    this.#housekeeping.rightsInheritance.isPredecessorGone = true
  }

  // ---- ticks ----

  /**
   * Retries pending sync requests and housekeeping facts. Then, if the initial sync allows, starts an anti-entropy
   * round with a random peer that has no large backlog.
   */
  gossipTick(): void {
    this.#antiEntropy.tick()
    this.#housekeeping.factSender.resend()
    this.#initialSync.requestMissingData()
    if (this.#initialSync.isReceiving) return
    const again = this.members.nextPeerToResync(this.#env.now())
    if (again !== undefined) {
      this.#antiEntropy.startRound(again, true)
      return
    }
    const others = this.members.peers.filter((each) => this.#dissemination.isNearlyInSync(each))
    const node = others[this.#env.randomBelow(others.length)]
    if (node === undefined) return
    // Skip anti-entropy during the initial sync, or a second peer would send everything again. A WeaklyUp node is
    // exempt, because it has not requested a sync yet.
    if (!this.#initialSync.mayCompareWith(nodeKey(node)) && this.members.status !== 'WeaklyUp')
      return
    this.counters.antiEntropyRounds++
    this.#antiEntropy.startRound(nodeKey(node), false)
  }

  /** Drops old tombstones, and refreshes the store's liveness timestamp. */
  sweepTick(): void {
    this.table.collectTombstones(this.#forgottenBefore)
    // The timestamp tells the next start how current the store is. So refresh it only once the initial sync has
    // delivered the removals that this node missed.
    if (this.isSynced) this.durable?.markUpToDate()
  }

  get #forgottenBefore(): number {
    return Math.floor(this.#tombstoneHorizon.forgottenBefore(this.#env.wallMs()))
  }

  #writeProbe(done: (isEverywhere: boolean) => void): void {
    const count = (register: LWWRegister<number>): void => register.set((register.value ?? 0) + 1)
    this.update(Probe, count, PROBED, ({ type }) => done(type === 'Success'))
  }

  /** Runs cluster-wide garbage collection, the heap check and compaction. */
  housekeepingTick(standing: LeaderStatus): void {
    this.#housekeeping.tick(standing)
    this.#heapWatch.check()
    for (const value of this.#valuesToCompact) {
      if (value.compactRemovals?.() !== true) this.#valuesToCompact.delete(value)
    }
  }

  /** Records the start or end of a `grantOnDemand` for this key. */
  changeGranterCount(name: string, change: 1 | -1): void {
    if (this.#housekeeping.granters.changeGranterCount(name, change))
      this.#housekeeping.grantsChanged()
  }

  /** Declares that `replica` will never write again; see `DistributedData.retire`. */
  retire(replica: string): void {
    this.#housekeeping.retireReplica(replica)
  }

  // ---- the cluster ----

  membersChanged(members: readonly Member[], unreachable: readonly Member[] = []): void {
    if (!this.members.hasSyncedFromAll) this.#recovery?.recheckStoreAge()
    for (const change of this.members.update(members, unreachable, this.#env.now())) {
      this.#housekeeping.memberChanged(change)
      if (change.type === 'Joined') {
        this.#dissemination.addPeer(change.node, change.isNeighbour)
        // Prompt the new member to repeat its sync request, which was ignored if it came before this node saw the join.
        if (this.members.hasSyncedFromAll) this.#antiEntropy.startRound(nodeKey(change.node), false)
      } else {
        this.#dissemination.removePeer(change.node)
        this.#pendingWrites.nodeRemoved(change.node)
        this.#pendingReads.nodeRemoved(change.node)
        this.#antiEntropy.nodeRemoved(change.node)
        this.#deltaAssembler.nodeRemoved(change.node)
        this.#otherCopies?.memberDeparted(change.uid)
      }
    }
    this.#initialSync.requestMissingData()
    this.#startupQueue.runReadyCalls()
    this.#env.requestFlush()
  }

  /** Resumes sending to a node that is reachable again. */
  peerReachable(node: UniqueAddress): void {
    this.#dissemination.peer(nodeKey(node))?.becameReachable()
    this.#env.requestFlush()
  }

  /** Whether this node has finished its initial sync. */
  get isSynced(): boolean {
    return this.members.isSynced && !this.members.wasClockBehind
  }

  /** Whether all peers have acknowledged all local writes. */
  get isDrained(): boolean {
    return this.#dissemination.isAllAcknowledged
  }

  /** The node keys of the peers that have not acknowledged all local writes. */
  get laggingPeers(): readonly string[] {
    const peers = this.#dissemination
    return [...peers.nodeKeys].filter((node) => peers.peer(node)?.keysBehind !== 0)
  }

  /**
   * Passes this leaving node's housekeeping facts to its peers, and its counter rights to nodes in `staying`. Returns a
   * completion check, which ignores members without a replicator, and the writes that the peers in `lagging` lack.
   */
  handOver(staying: readonly UniqueAddress[], lagging: readonly string[]): () => boolean {
    const housekeeping = this.#housekeeping
    const nodes = staying.map(nodeKey)
    const peerOf = (node: string): Peer | undefined => this.#dissemination.peer(node)
    const lacksWrites = (node: string): boolean =>
      Boolean(peerOf(node)?.keysBehind) || this.members.hasRefusedOwnStamp(node)
    const isSuperseded = (): boolean =>
      !this.members.otherVoters.some(lacksWrites) &&
      nodes.some((node) => peerOf(node)?.hasFinishedSync && peerOf(node)?.isNeighbour)
    if (isSuperseded()) housekeeping.allWritesAcknowledged()
    else this.when(isSuperseded, () => housekeeping.allWritesAcknowledged())
    const heirs = staying.filter((node) => peerOf(nodeKey(node))?.awaitsFirstComparison === false)
    housekeeping.valuePruner.giveRightsTo(heirs, housekeeping.granters)
    housekeeping.handOver()
    const admittedSince = this.#env.now() - JUST_ADMITTED_MS
    const hasData = this.members.hasSyncedFromAny || this.members.isSynced
    return () =>
      nodes.every((node) => {
        const peer = peerOf(node)
        if (peer === undefined || (peer.awaitsFirstComparison && !hasData)) return true
        // A member that was just admitted is about to request the data. That matters unless another one has it.
        if (peer.awaitsFirstComparison)
          return peer.addedAt < admittedSince || nodes.some((each) => peerOf(each)?.hasFinishedSync)
        const hasWrites = peer.keysBehind === 0 || lagging.includes(node)
        return hasWrites && !housekeeping.factSender.isSendingTo(node)
      })
  }

  /** Calls `resolve` at the end of the turn in which `isReached` holds. Returns a cancel function. */
  when(isReached: () => boolean, resolve: () => void): () => void {
    this.#env.requestFlush()
    const waiter = { isReached, resolve }
    this.#waiters.add(waiter)
    return () => void this.#waiters.delete(waiter)
  }

  /** Stores the pending changes of durable keys, then closes the store. */
  async close(isLast: boolean): Promise<void> {
    this.#startupQueue.dropAll()
    this.#housekeeping.close(isLast)
    this.#recovery?.stop()
    this.#otherCopies?.stop()
    await this.durable?.drain()
    await this.durable?.close()
  }

  /** Cancels the send timers permanently. */
  stop(): void {
    this.#isResendScheduled = true
    this.#isFlushScheduled = true
    this.#env.timers.cancel(this.#resendTimer)
    this.#env.timers.cancel(this.#flushTimer)
  }

  /** Returns each peer's replication lag. */
  peerLags(): Iterable<PeerMetrics> {
    return this.#dissemination.peerLags(this.#env.now())
  }
}

function tooManyKeysError(name: string, size: number): ReplicatorError {
  return new ReplicatorError(
    'TOO_MANY_KEYS',
    `${name} would exceed keysMax (${size}); put it into a map of an existing key, or raise the setting`,
  )
}

const SETTINGS_DIFFER = {
  tombstoneMs:
    'tombstoneMs differs between nodes; removed entries may reappear. Use the same value on all nodes',
  expireAfterMs:
    'expireAfterMs differs between nodes; keys may expire late. Use the same value on all nodes',
  areNeighbours:
    'areNeighbours differs between two nodes; replication may take seconds. Use the same symmetric function on all nodes',
} as const
const TOO_LATE =
  "replicated write may be lost, because this node has left the cluster. Unless the node was downed, write earlier: in a shutdown task of the phase service-stop, or in a disposer with defaults: '0.11'"
const NO_QUORUM = { type: 'Shortfall', reason: 'NotEnoughReplicas' } as const
const NAMES_MAX = 20
/** A member that has not requested the data for this long is assumed to run no replicator. */
const JUST_ADMITTED_MS = 10_000
const Probe = LWWRegisterKey.create<number>('troupe/probe')
const PROBED = writeAll({ timeoutMs: 5_000 })
