import { timerTask } from '@troupe/actor/spi'
import type { Member, UniqueAddress } from '@troupe/cluster'
import { nodeKey } from '@troupe/cluster/spi'
import { BoundedCounter, type Crdt, type LWWRegister } from '@troupe/crdt'
import { grantCallsOf } from '@troupe/crdt/spi'
import { Derivations } from './dataflow/derivations.ts'
import { ImpureFold } from './dataflow/derived-result.ts'
import { type AnySource, isDerived } from './dataflow/derived.ts'
import { DurableKeys } from './durable/durable-keys.ts'
import type { Header } from './durable/durable-record.ts'
import type { FutureRecord } from './durable/future-records.ts'
import { OtherCopies } from './durable/other-copies.ts'
import { Recovery } from './durable/recovery.ts'
import { StaleDeletions } from './durable/stale-deletions.ts'
import type { Counters, Environment } from './environment.ts'
import { ReplicatorError } from './errors.ts'
import { CatchUp } from './exchange/catch-up.ts'
import { ConvergenceProbe } from './exchange/convergence-probe.ts'
import { Dissemination, Pieces } from './exchange/dissemination.ts'
import { WriteMerging } from './exchange/write-merging.ts'
import { MemberView } from './exchange/member-view.ts'
import { type Peer, type PeerMetrics, REST_MS } from './exchange/peer.ts'
import { Repair } from './exchange/repair.ts'
import { HeapWatch } from './heap-usage.ts'
import { Housekeeping, type Standing } from './housekeeping/housekeeping.ts'
import { rightsIn } from './housekeeping/pruned-values.ts'
import { RemovalMemory } from './housekeeping/removal-memory.ts'
import { type AnyKey, LWWRegisterKey } from './key.ts'
import type { MessageOf, ReplicatorMessage } from './protocol.ts'
import { type ReadConsistency, writeAll, type WriteConsistency } from './quorum/consistency.ts'
import { EarlyCalls } from './quorum/early-calls.ts'
import { PendingReads, ReadReplies } from './quorum/pending-reads.ts'
import { WatchedWrites } from './quorum/watched-writes.ts'
import { PendingWrites } from './quorum/pending-writes.ts'
import { type Entry, isRefusal, type MergeOutcome, ReplicaTable } from './replica-table.ts'
import { type ReadResult, refuseReads, resultOf, type WriteResult } from './replies.ts'
import { isRuntimeKey, MESSAGE_BYTES_LIMIT } from './settings.ts'
import { type Hear, heardOf, Subscriptions } from './subscriptions/subscriptions.ts'
import { adviseOnType, UpdateCallback } from './update-callback.ts'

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
  readonly probe: ConvergenceProbe
  /** Counts and logs an exception from an application callback. */
  readonly functionFailed = (error: unknown, derived?: string): void => {
    const count = this.counters.refuse('FunctionFailed')
    const { callbackLog, impurityLog, limitedLog } = this.#env
    const log = (error instanceof ImpureFold ? impurityLog : callbackLog) ?? limitedLog
    log.error({ err: error, derived, count }, 'replicated data callback failed')
  }
  readonly #env: Environment
  readonly #derivations: Derivations
  readonly #dissemination: Dissemination
  readonly #early: EarlyCalls
  readonly #writes: PendingWrites
  #watched: WatchedWrites | undefined
  readonly #merging = new WriteMerging()
  readonly #reads: PendingReads
  readonly #readReplies: ReadReplies
  readonly #repair: Repair
  /** The values whose removed elements may still need `compactRemovals`. */
  readonly #uncompacted = new Set<Crdt>()
  readonly #recovery: Recovery | undefined
  readonly #otherCopies: OtherCopies | undefined
  readonly #staleDeletions: StaleDeletions
  readonly #housekeeping: Housekeeping
  readonly #heapWatch: HeapWatch
  readonly #catchUp: CatchUp
  readonly #pieces = new Pieces(MESSAGE_BYTES_LIMIT)
  readonly #removals: RemovalMemory
  readonly #resend = timerTask(() => {
    this.#isResendRunning = false
    this.#dissemination.giveUpOverdue(this.#env.now())
    this.#env.soon()
  })
  /** Flushes again for sends delayed by batching or a full link. */
  readonly #goOn = timerTask(() => {
    this.#isGoingOn = false
    this.#env.soon()
  })
  #isResendRunning = false
  #isGoingOn = false
  #isHurrying = false
  #sender: { readonly from: UniqueAddress; readonly node: string } | undefined
  readonly #waiters = new Set<{ readonly isReached: () => boolean; readonly resolve: () => void }>()

  constructor(env: Environment) {
    const { settings } = env
    const subscriptions = new Subscriptions(this.functionFailed)
    const removals = new RemovalMemory(settings.tombstoneMs, env.wallMs())
    const members = new MemberView(env.self, settings.areNeighbours)
    const table = new ReplicaTable(
      env.replica,
      settings,
      (entry, since) => this.#changed(entry, since),
      env.audit,
    )
    const dissemination = new Dissemination(env, table, removals, (node) =>
      this.#housekeeping.caughtUp(node),
    )
    const durable = settings.durable && new DurableKeys(env, table, settings.durable)
    if (durable) table.isDurable = (name) => durable.isDurable(name)
    this.table = table
    this.subscriptions = subscriptions
    this.members = members
    this.counters = env.counters
    this.#env = env
    this.#removals = removals
    this.#dissemination = dissemination
    this.durable = durable
    const stale = new StaleDeletions(env, table, members, dissemination, durable)
    this.#staleDeletions = stale
    this.#recovery = durable && new Recovery(env, table, durable, dissemination, stale)
    this.#early = new EarlyCalls(env)
    this.#writes = new PendingWrites(env, dissemination)
    this.#reads = new PendingReads(env, table, members, (name, part) => this.#merge(name, part))
    this.#readReplies = new ReadReplies(env, table)
    this.#repair = new Repair(env, table, members, dissemination, removals)
    this.#catchUp = new CatchUp(env, table, members, this.#repair)
    this.#housekeeping = new Housekeeping(env, table, members, dissemination, removals, durable)
    const slots = durable?.store.troupeSlots
    this.#otherCopies =
      slots &&
      this.#recovery &&
      new OtherCopies(env, slots, members, this.#housekeeping, removals, this.#recovery)
    this.#heapWatch = new HeapWatch(env, table)
    this.#derivations = new Derivations({
      find: (key) => this.find(key),
      subscriptions,
      failed: (name, error) => this.functionFailed(error, name),
    })
    this.probe = new ConvergenceProbe(
      (done) => this.#writeProbe(done),
      () => env.now(),
      settings.probeIntervalMs ?? Infinity,
    )
  }

  // ---- local reads and subscriptions ----

  /**
   * Returns the current entry of a key or derived value. Inside a listener called by `showStoredKeys`, it returns the
   * value from disk without adding the key to the table.
   */
  look(source: AnySource): Entry | undefined {
    if (isDerived(source)) {
      this.counters.derivedReads++
      return this.#derivations.find(source)
    }
    return (this.subscriptions.isPreviewing && this.#previewOf(source)) || this.find(source)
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
  find(key: AnyKey): Entry | undefined {
    if (!this.members.hasRecovered) this.#recovery?.use(key.name)
    try {
      const entry = this.table.entryOf(key)
      if (entry !== undefined) this.#housekeeping.read(entry)
      return entry
    } catch (error) {
      this.counters.refuse('OtherType')
      throw error
    }
  }

  /** Lists the undeleted keys, including those on disk that are not restored yet because they may have expired. */
  names(): IterableIterator<string> {
    const stored = [...(this.#recovery?.unusedNames ?? [])].filter((name) => !this.table.find(name))
    return stored.length === 0 ? this.table.names() : [...this.table.names(), ...stored].values()
  }

  /** Calls `hear` now if the key exists or is deleted, and after each change. Returns a function that unsubscribes. */
  hear(source: AnySource, hear: Hear): () => void {
    const end = isDerived(source)
      ? this.#derivations.hear(source, hear)
      : this.#hearKey(source, hear)
    // Request a flush, because a `whenNeeded` call may be waiting for this listener.
    this.#env.soon()
    return end
  }

  #hearKey(key: AnyKey, hear: Hear): () => void {
    const { typeName } = key.type
    const entry = this.find(key)
    const end = this.subscriptions.subscribe(key.name, (heard) => {
      const { type } = heard.entry
      return type === undefined || type.typeName === typeName ? hear(heard) : undefined
    })
    if (entry !== undefined) this.subscriptions.tell(hear, heardOf(entry, 0))
    return end
  }

  /** Subscribes `hear` to all keys starting with `prefix`, of any type. */
  hearPrefix(prefix: string, hear: Hear): () => void {
    const end = this.subscriptions.subscribePrefix(prefix, hear)
    const previews = [...this.subscriptions.previews].filter(({ name }) => !this.table.find(name))
    for (const entry of [...this.table.entries, ...previews]) {
      if (entry.name.startsWith(prefix)) this.subscriptions.tell(hear, heardOf(entry, 0))
    }
    return end
  }

  /**
   * Passes the values on disk to their listeners while the initial sync is slow. These keys may have expired, so they
   * stay out of the table, from which they would spread to all nodes again. Bounded counters are skipped: their
   * listeners update them to grant rights, which would restore rights that have since been spent.
   */
  showStoredKeys(): void {
    for (const name of this.#recovery?.unusedNames ?? [])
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
    const known = this.find(key)
    this.counters.updates++
    if (known === undefined && this.table.isFull && !isRuntimeKey(key.name)) {
      this.counters.refuse('TooManyKeys')
      done({ type: 'Threw', cause: tooManyKeys(key.name, this.table.size) })
      return
    }
    if (known === undefined) adviseOnType(this.#env, key)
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
      this.functionFailed(cause)
    }
    const entry = known ?? this.table.find(key.name)
    const hasChanged = entry !== undefined && entry.changes > from
    if (hasChanged) this.#written(entry, from)
    const hasGranted = counter !== undefined && grantCallsOf(counter) !== grantCalls
    if (hasGranted && this.#housekeeping.granters.calledGrant(key.name))
      this.#housekeeping.grantsChanged()
    callback.diagnose(key, hasChanged)
    if (thrown !== undefined) done({ type: 'Threw', cause: thrown.cause })
    else if (entry === undefined) done({ type: 'Success' })
    else {
      // An update may change nothing because another node's equal write has reached only this node. So the quorum must
      // acknowledge the whole local value.
      if (!hasChanged && consistency.type !== 'WriteLocal') this.#share(entry)
      this.#startWrite(entry, hasChanged ? from : 0, entry.changes, consistency, done)
    }
  }

  /** Deletes `key`, and calls `done` with the result. */
  delete(key: AnyKey, consistency: WriteConsistency, done: (result: WriteResult) => void): void {
    this.find(key)
    const from = this.table.find(key.name)?.changes ?? 0
    const entry = this.table.delete(key.name, this.#env.now(), this.#env.wallMs())
    if (entry === undefined) {
      done({ type: 'Deleted' })
      return
    }
    this.#written(entry, from)
    this.#startWrite(entry, from, entry.changes, consistency, done)
  }

  /** Merges as many peers' values of `key` as `consistency` requires into the local replica, then calls `done`. */
  read(key: AnyKey, consistency: ReadConsistency, done: (result: ReadResult) => void): void {
    const { name } = key
    const isDeleted = this.find(key)?.isDeleted === true
    if (consistency.type === 'ReadLocal' || isDeleted) {
      done({ type: 'Success' })
      return
    }
    if (this.#env.hasLeft()) return done(NO_QUORUM)
    const start = (timeoutMs: number): void => {
      const { others, needed } = this.#quorumFor(consistency)
      this.#reads.start({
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
    else this.#early.addWithin(consistency.timeoutMs, isReady, start, () => done(NO_QUORUM))
  }

  /** Whether a quorum read can start. Until this node is complete, its peers alone must form the quorum. */
  #canRead(consistency: ReadConsistency): boolean {
    const { members } = this
    if (members.isComplete) return true
    const { others, needed } = members.quorumFor(consistency, () => 0, this.#env.now())
    return members.hasJoined && needed > 0 && needed <= others.length
  }

  /** Calls `update` once the initial sync has finished. Returns false if too many calls are waiting. */
  afterSync(name: string, update: () => void): boolean {
    const drop = (): void => this.#reportTooLate(name)
    if (!this.#env.hasLeft())
      return this.#early.add({ isReady: () => this.members.isComplete, run: update, drop })
    drop()
    return true
  }

  #reportTooLate(key: string): void {
    if (isRuntimeKey(key)) return
    this.#env.limitedLog.warn({ key, count: this.counters.refuse('NodeLeft') }, TOO_LATE)
  }

  /** Under `strict: 'warnings'`, makes the reply throw a helpful error if it is mistaken for the value. */
  explained<Reply extends { readonly type: string }>(reply: Reply): Reply {
    return this.#env.tracer?.listener.isStrict ? refuseReads(reply) : reply
  }

  get limitedLog(): Environment['limitedLog'] {
    return this.#env.limitedLog
  }

  #quorumFor(consistency: WriteConsistency | ReadConsistency): ReturnType<MemberView['quorumFor']> {
    return this.members.quorumFor(consistency, (bound) => this.#env.below(bound), this.#env.now())
  }

  #written(entry: Entry, from: number): void {
    this.#housekeeping.written(entry)
    this.#dissemination.written(entry, from)
    this.#env.soon()
  }

  #share(entry: Entry): void {
    if (entry.toldUpTo === entry.changes) return
    this.#dissemination.share(entry)
    this.#env.soon()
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
        : this.#watch({ name: entry.name, from, upTo }, consistency, reply)
    if (this.#isTooLate(entry.name, consistency)) {
      this.#reportTooLate(entry.name)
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
      this.#merging.written()
      doneHere({ type: 'Success' })
      return
    }
    const start = (timeoutMs: number): void => {
      const { others, needed } = this.#quorumFor(consistency)
      this.#writes.start({
        entry,
        from,
        upTo,
        others,
        needed,
        timeoutMs,
        isMajority: consistency.type === 'WriteMajority',
        done: (outcome) => doneHere(resultOf(outcome)),
      })
      this.#hurry()
    }
    const isReady = (): boolean => this.members.hasJoined
    if (isReady()) return start(consistency.timeoutMs)
    const startLater = (leftMs: number): void => {
      // The peers were added after the write. Unless their backlogs include it, they would count as having it.
      this.#dissemination.share(entry, from)
      start(leftMs)
    }
    this.#early.addWithin(consistency.timeoutMs, isReady, startLater, () => doneHere(NO_QUORUM))
  }

  /** Whether a write would end with this process. After the leave, only the local store can still keep one. */
  #isTooLate(name: string, { type }: WriteConsistency): boolean {
    if (this.durable?.isClosed === true && this.durable.isDurable(name)) return true
    return this.#env.hasLeft() && (type !== 'WriteLocal' || this.durable?.isDurable(name) !== true)
  }

  /** Reports a write to the timeline of `troupe dev`. Returns the function to call with its result. */
  #watch(
    write: { readonly name: string; readonly from: number; readonly upTo: number },
    { type }: WriteConsistency,
    reply: (result: WriteResult) => void,
  ): typeof reply {
    const { tracer } = this.#env
    const listener = tracer?.listener.wrote?.(write.name, type, tracer.sender)
    if (listener === undefined) return reply
    this.#watched ??= new WatchedWrites(this.#dissemination)
    this.#watched.add({ ...write, waiting: new Set(this.#dissemination.nodeKeys), listener })
    return (result) => {
      const problem = result.type === 'Shortfall' ? result.reason : result.type
      listener.ended(result.type === 'Success' ? undefined : problem)
      reply(result)
    }
  }

  /** Called by the table after every change, local or merged. */
  #changed(entry: Entry, since: number): void {
    this.durable?.changed(entry)
    if (entry.life?.isRemarked === true) {
      entry.life.isRemarked = false
      this.durable?.rewrite(entry.name)
    }
    if (entry.value?.compactRemovals !== undefined) this.#uncompacted.add(entry.value)
    this.#heapWatch.changed()
    if (since === 0) this.#housekeeping.added(entry)
    if (this.subscriptions.changed(entry, since)) this.#env.soon()
    const { tracer } = this.#env
    if (tracer !== undefined && !isRuntimeKey(entry.name))
      tracer.listener.stepped?.(`the replica of ${entry.name} changed`)
  }

  // ---- sending ----

  /** Ends a turn: sends queued messages, starts store writes, notifies listeners and checks the `when` conditions. */
  flush(): void {
    this.#send()
    if (!this.#isResendRunning && this.#dissemination.isWaiting) {
      this.#isResendRunning = true
      this.#env.timers.start(this.#resend, this.#env.settings.resendMs / 2)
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
    if (this.#isGoingOn) return
    this.#isGoingOn = true
    this.#env.timers.start(this.#goOn, REST_MS)
  }

  /** Sends before the end of the turn, which may be a whole event loop iteration away: a caller is waiting. */
  #hurry(): void {
    if (this.#isHurrying) return
    this.#isHurrying = true
    this.#env.next(() => {
      this.#isHurrying = false
      this.#send()
    })
  }

  #send(): void {
    const now = this.#env.now()
    const isMerging = this.#writes.isEmpty && this.#merging.holds(now)
    if (this.#dissemination.flush(now, isMerging)) this.#flushLater()
    this.#writes.hurryFresh(now)
    this.#dissemination.flushAcknowledgements()
  }

  // ---- messages from other replicas ----

  receive(from: UniqueAddress, message: ReplicatorMessage): void {
    // Cache the node key: consecutive messages usually share a sender, and each new string would need hashing.
    if (from !== this.#sender?.from) this.#sender = { from, node: nodeKey(from) }
    const { node } = this.#sender
    if (!this.members.accepts(node)) {
      this.counters.refuse('UnknownNode')
      return
    }
    switch (message.type) {
      case 'Delta':
        this.#deltaReceived(from, node, message)
        return
      case 'Piece':
        this.#pieces.add(node, message.number, message.state)
        return
      case 'Deletion':
        if (this.#staleDeletions.admit(message.name, message.deletedAt))
          this.#taking(message.name, node, () =>
            this.table.delete(message.name, this.#env.now(), message.deletedAt),
          )
        this.#taken(from, message)
        return
      case 'Complete':
        this.#completed(from, node, message)
        return
      case 'Ack':
        this.#acknowledged(node, message.numbers)
        return
      case 'Refused':
        this.#refusedBy(node, message)
        return
      case 'Read':
        // Do not reply before the initial sync ends: a restart may have lost acknowledged writes.
        if (this.members.isComplete) this.#readReplies.start(from, message)
        return
      case 'ReadPart':
        this.#reads.partReceived(node, message)
        return
      case 'ReadAnswer':
        this.#reads.answered(node, message, (name) => this.#staleDeletions.isRevoked(name))
        return
      case 'Step':
        this.#housekeeping.stepReceived(from, message)
        return
      case 'StepTaken':
        this.#housekeeping.stepTaken(node, message)
        return
      case 'Forget':
        this.#housekeeping.values.forget(() => message.replicas)
        return
      case 'Ages':
        this.#housekeeping.agesReceived(from, message)
        return
      case 'AgesTaken':
        this.#housekeeping.inheritance.acknowledged(node, message.number)
        this.#housekeeping.inheritRights()
        return
      case 'Root':
        if (message.isNew) this.#dissemination.peer(node)?.startOver()
        else this.#catchUp.invitedBy(node)
        if (message.isNew || this.#catchUp.mayCompareWith(node))
          this.#repair.rootReceived(node, message.digest)
        return
      case 'Look':
        this.#repair.lookReceived(node, message)
        return
      case 'Parts':
      case 'Items':
        this.#repair.answered(node, message)
        return
      case 'Wanted':
        this.#repair.wanted(node, message)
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
    const outcome = this.#taking(name, source, () =>
      this.table.merge(name, valueType, state, this.#env.now(), layout),
    )
    if (isRefusal(outcome)) this.counters.refuse(outcome)
    const marked = layout?.length ? this.table.find(name) : undefined
    if (marked?.life?.hasRefused === true) {
      marked.life.hasRefused = false
      for (const node of this.#dissemination.nodeKeys) this.#dissemination.push(node, [marked])
      this.#env.soon()
    }
    const entry = hasRights && this.table.find(name)
    if (entry && rightsIn(entry) > before)
      this.#housekeeping.values.returnSurplus(entry, before, this.#housekeeping.isMember)
    // This node inherits the bounded counter rights of its previous process. More of those can arrive late, from
    // another node's store, so check after each change.
    if (entry && outcome === 'Changed') this.#housekeeping.inheritRights([entry])
    return outcome
  }

  /** Runs `take` to apply a received change, and forwards anything new if `areNeighbours` is set. */
  #taking<T>(name: string, source: string | undefined, take: () => T): T {
    // Data from the initial sync needs no forwarding, since the other nodes have it.
    const isNews =
      this.members.isComplete || (source !== undefined && this.members.hasAllOf(source))
    if (!this.#dissemination.passesOn || !isNews) return take()
    // Send the pending deltas before merging. A delta built afterwards would include the received change, and send it
    // back to its source.
    this.#dissemination.flush(this.#env.now())
    const from = this.table.find(name)?.changes ?? 0
    const result = take()
    const entry = this.table.find(name)
    if (entry !== undefined && entry.changes > from) {
      this.#dissemination.passOn(entry, from, source)
      this.#env.soon()
    }
    return result
  }

  /** Handles the end of the initial sync from `node`. */
  #completed(from: UniqueAddress, node: string, message: MessageOf<'Complete'>): void {
    const wasComplete = this.members.isComplete
    this.members.gotAllFrom(node)
    if (!wasComplete && this.members.isComplete) this.table.buildDigestTrees()
    this.#removals.inherit(message.forgottenBefore)
    for (const { name, ...values } of this.#dissemination.differentSettings(node, message)) {
      const fields = { self: this.#env.self.address, node: from.address, ...values }
      this.#env.log.warn(fields, SETTINGS_DIFFER[name])
    }
    this.#acknowledge(from, message.number)
    // Skip this node's own comparison: the peer has already compared both replicas, and requested what it lacked.
    this.#dissemination.peer(node)?.wasCompared()
    this.#catchUp.goOn()
    this.#early.release()
  }

  #deltaReceived(from: UniqueAddress, node: string, message: MessageOf<'Delta'>): void {
    const { name, number, pieces, layout } = message
    const state = this.#pieces.end(node, number, pieces, message.state)
    // A piece was lost. Without an acknowledgement, the sender resends the delta.
    if (state === undefined) return
    this.counters.deltasReceived++
    this.counters.bytesReceived += state.length + (layout?.length ?? 0) + name.length
    const outcome = this.#merge(name, pieces === 0 ? message : { ...message, state }, node)
    if (isRefusal(outcome)) {
      if (outcome === 'StampTooFarAhead') this.members.refusedStampOf(node, this.#env.now())
      this.#env.post(from, { type: 'Refused', number, reason: outcome })
      const count = this.counters.refused.get(outcome) ?? 0
      const fields = { from: from.address, key: name, reason: outcome, count }
      this.#env.limitedLog.warn(fields, 'replicated changes refused')
      return
    }
    const deleted = outcome === 'Deleted' && this.table.find(name)
    if (deleted) this.#dissemination.push(node, [deleted])
    this.#taken(from, message)
  }

  /** Acknowledges a received change. For a durable key without `writeBehindMs`, waits until it is stored. */
  #taken(from: UniqueAddress, { name, number }: MessageOf<'Delta' | 'Deletion'>): void {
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
    this.#hurry()
    this.#env.soon()
  }

  #acknowledged(node: string, numbers: readonly number[]): void {
    const now = this.#env.now()
    for (const number of numbers) {
      const sent = this.#dissemination.peer(node)?.acknowledged(number, now)
      if (sent !== undefined) this.#watched?.arrived(node, sent)
      if (sent !== undefined) this.#writes.arrived(node, sent)
    }
    this.#env.soon()
  }

  #refusedBy(node: string, { number, reason }: MessageOf<'Refused'>): void {
    if (reason === 'NotStored') {
      // The message stays unacknowledged, so it is resent later.
      const sent = this.#dissemination.peer(node)?.sentAs(number)
      if (sent !== undefined) this.#writes.notStored(node, sent)
      return
    }
    if (reason === 'StampTooFarAhead') this.members.stampRefusedBy(node, this.#env.now())
    const sent = this.#dissemination.refused(node, number)
    if (sent?.name !== undefined) this.#writes.refused(node, sent.name)
    this.#env.soon()
  }

  // ---- loading durable keys ----

  /**
   * Loads durable keys. It must finish before writes, ticks and membership changes. Rejects with STORE_NOT_LOADED, and
   * can then be retried.
   */
  async load(): Promise<void> {
    const [recovery, others, { members }] = [this.#recovery, this.#otherCopies, this]
    const before = await recovery?.load(others && (() => others.survey()))
    this.#housekeeping.loaded(before)
    if (recovery === undefined || (before === undefined && others === undefined)) return
    if (before !== undefined) this.#removals.inheritFromStore(before.aliveAt)
    members.hasRecovered = false
    // A node whose clock is behind has refused its peers' data. If they depart meanwhile, it needs their copies.
    const hasSynced = (): boolean => members.hasAllOfOthers && !(others && members.wasClockBehind)
    this.when(hasSynced, () => void this.#recover(recovery, before))
  }

  /** Restores or discards the remaining stored records, once the peers' data has arrived. */
  async #recover(recovery: Recovery, before: Header | undefined): Promise<void> {
    // The other copies come first, because they show whether this node's own is outdated.
    const hasMerged = this.#otherCopies && (await this.#otherCopies.mergeAtStart(before))
    const outlivedMs = before && this.#housekeeping.rejoined(before)
    const outcome = await recovery.decide({ forgottenBefore: this.#forgottenBefore, outlivedMs })
    await recovery.future.settle((record) => this.#mayDiscard(record))
    // Store the merged data before the header says that this copy replaces theirs.
    if (hasMerged) await this.durable?.drain()
    this.durable?.alive()
    if (this.members.hasSomeState) this.table.buildDigestTrees()
    this.members.hasRecovered = true
    this.subscriptions.endPreviews((name) => this.table.find(name) !== undefined)
    this.#housekeeping.recovered(before, outcome?.isTakenBack !== false)
    if (this.#housekeeping.succession.hasPredecessorEnded) void this.#succeed()
    this.#watchDepartures(recovery)
    this.#early.release()
    this.#env.soon()
    if (outcome === undefined) return
    for (const _ of outcome.lost) this.counters.refuse('AwayTooLong')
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
      this.#housekeeping.outlivedMs(writer) !== undefined
    return isOutlived && !this.members.isClockBehind
  }

  /** Merges the copies of departed members whenever they may have formed a quorum without this node. */
  #watchDepartures(recovery: Recovery): void {
    const others = this.#otherCopies
    if (others === undefined) return
    const merge = async (): Promise<void> => {
      if (await others.mergeDeparted()) {
        await recovery.future.settle((record) => this.#mayDiscard(record))
        await this.durable?.drain()
        this.#housekeeping.copiesSettled()
      }
      this.#watchDepartures(recovery)
    }
    others.whenQuorumDeparted(() => void merge())
  }

  /** Describes the stored writes from the future that recovery is waiting for, if any. */
  get recoveryProblem(): string | undefined {
    return this.#recovery?.future.problem
  }

  async #succeed(): Promise<void> {
    await this.durable?.drain()
    this.#housekeeping.succession.isHeaderReplaced = this.durable?.trouble === undefined
    this.#housekeeping.inheritRights()
  }

  /** Declares that the store's previous process has been terminated. A launcher calls this before the node joins. */
  predecessorIsGone(): void {
    this.#housekeeping.succession.isPredecessorGone = true
  }

  // ---- ticks ----

  /**
   * Retries pending sync requests and housekeeping facts. Then, if the initial sync allows, starts an anti-entropy
   * round with a random peer that has no large backlog.
   */
  gossipTick(): void {
    this.#repair.tick()
    this.#housekeeping.inheritance.resend()
    this.#catchUp.goOn()
    if (this.#catchUp.isBusy) return
    const again = this.members.nextToAskAgain(this.#env.now())
    if (again !== undefined) {
      this.#repair.begin(again, true)
      return
    }
    const others = this.members.others.filter((each) => this.#dissemination.isQuiet(each))
    const node = others[this.#env.below(others.length)]
    if (node === undefined) return
    // Skip anti-entropy during the initial sync, or a second peer would send everything again. A WeaklyUp node is
    // exempt, because it has not requested a sync yet.
    if (!this.#catchUp.mayCompareWith(nodeKey(node)) && this.members.status !== 'WeaklyUp') return
    this.counters.repairRounds++
    this.#repair.begin(nodeKey(node), false)
  }

  /** Drops old tombstones, and refreshes the store's liveness timestamp. */
  sweepTick(): void {
    this.table.collect(this.#forgottenBefore)
    // The timestamp tells the next start how current the store is. So refresh it only once the initial sync has
    // delivered the removals that this node missed.
    if (this.isComplete) this.durable?.alive()
  }

  get #forgottenBefore(): number {
    return Math.floor(this.#removals.forgottenBefore(this.#env.wallMs()))
  }

  #writeProbe(done: (isEverywhere: boolean) => void): void {
    const count = (register: LWWRegister<number>): void => register.set((register.value ?? 0) + 1)
    this.update(Probe, count, PROBED, ({ type }) => done(type === 'Success'))
  }

  /** Runs cluster-wide garbage collection, the heap check and compaction. */
  housekeepingTick(standing: Standing): void {
    this.#housekeeping.tick(standing)
    this.#heapWatch.check()
    for (const value of this.#uncompacted) {
      if (value.compactRemovals?.() !== true) this.#uncompacted.delete(value)
    }
  }

  /** Records the start or end of a `grantOnDemand` for this key. */
  granting(name: string, change: 1 | -1): void {
    if (this.#housekeeping.granters.granting(name, change)) this.#housekeeping.grantsChanged()
  }

  /** Declares that `replica` will never write again; see `DistributedData.retire`. */
  retire(replica: string): void {
    this.#housekeeping.retire(replica)
  }

  // ---- the cluster ----

  membersChanged(members: readonly Member[], unreachable: readonly Member[] = []): void {
    if (!this.members.hasAllOfOthers) this.#recovery?.meetOthers()
    for (const change of this.members.update(members, unreachable, this.#env.now())) {
      this.#housekeeping.memberChanged(change)
      if (change.type === 'Joined') {
        this.#dissemination.add(change.node, change.isNeighbour)
        // Prompt the new member to repeat its sync request, which was ignored if it came before this node saw the join.
        if (this.members.hasAllOfOthers) this.#repair.begin(nodeKey(change.node), false)
      } else {
        this.#dissemination.remove(change.node)
        this.#writes.nodeRemoved(change.node)
        this.#reads.nodeRemoved(change.node)
        this.#repair.nodeRemoved(change.node)
        this.#pieces.nodeRemoved(change.node)
        this.#otherCopies?.departed(change.uid)
      }
    }
    this.#catchUp.goOn()
    this.#early.release()
    this.#env.soon()
  }

  /** Resumes sending to a node that is reachable again. */
  reachable(node: UniqueAddress): void {
    this.#dissemination.peer(nodeKey(node))?.reachable()
    this.#env.soon()
  }

  /** Whether this node has finished its initial sync. */
  get isComplete(): boolean {
    return this.members.isComplete && !this.members.wasClockBehind
  }

  /** Whether all peers have acknowledged all local writes. */
  get isDrained(): boolean {
    return this.#dissemination.isDone
  }

  /** The node keys of the peers that have not acknowledged all local writes. */
  get laggingPeers(): readonly string[] {
    const peers = this.#dissemination
    return [...peers.nodeKeys].filter((node) => peers.peer(node)?.behind !== 0)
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
      Boolean(peerOf(node)?.behind) || this.members.hasRefusedStamp(node)
    const isSuperseded = (): boolean =>
      !this.members.counted.some(lacksWrites) &&
      nodes.some((node) => peerOf(node)?.isUpToDate && peerOf(node)?.isNeighbour)
    if (isSuperseded()) housekeeping.superseded()
    else this.when(isSuperseded, () => housekeeping.superseded())
    const heirs = staying.filter((node) => peerOf(nodeKey(node))?.isNew === false)
    housekeeping.values.giveRightsTo(heirs, housekeeping.granters)
    housekeeping.handOver()
    const admittedSince = this.#env.now() - JUST_ADMITTED_MS
    const hasData = this.members.hasSomeState || this.members.isComplete
    return () =>
      nodes.every((node) => {
        const peer = peerOf(node)
        if (peer === undefined || (peer.isNew && !hasData)) return true
        // A member that was just admitted is about to request the data. That matters unless another one has it.
        if (peer.isNew)
          return peer.addedAt < admittedSince || nodes.some((each) => peerOf(each)?.isUpToDate)
        const hasWrites = peer.behind === 0 || lagging.includes(node)
        return hasWrites && !housekeeping.inheritance.isSendingTo(node)
      })
  }

  /** Calls `resolve` at the end of the turn in which `isReached` holds. Returns a cancel function. */
  when(isReached: () => boolean, resolve: () => void): () => void {
    this.#env.soon()
    const waiter = { isReached, resolve }
    this.#waiters.add(waiter)
    return () => void this.#waiters.delete(waiter)
  }

  /** Stores the pending changes of durable keys, then closes the store. */
  async close(isLast: boolean): Promise<void> {
    this.#early.dropAll()
    this.#housekeeping.close(isLast)
    this.#recovery?.stop()
    this.#otherCopies?.stop()
    await this.durable?.drain()
    await this.durable?.close()
  }

  /** Cancels the send timers permanently. */
  stop(): void {
    this.#isResendRunning = true
    this.#isGoingOn = true
    this.#env.timers.cancel(this.#resend)
    this.#env.timers.cancel(this.#goOn)
  }

  /** Returns each peer's replication lag. */
  lags(): Iterable<PeerMetrics> {
    return this.#dissemination.lags(this.#env.now())
  }
}

function tooManyKeys(name: string, size: number): ReplicatorError {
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
