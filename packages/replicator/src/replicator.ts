import type { TimerService } from '@troupe/actor'
import type { Member, UniqueAddress } from '@troupe/cluster'
import { nodeKey } from '@troupe/cluster/spi'
import type { Crdt, LWWRegister, Replica } from '@troupe/crdt'
import { Counters } from './counters.ts'
import { CatchUp } from './exchange/catch-up.ts'
import { writeAll } from './quorum/consistency.ts'
import { Departures } from './housekeeping/departures.ts'
import type { DifferentSetting } from './exchange/common-settings.ts'
import { Dissemination } from './exchange/dissemination.ts'
import { ConvergenceProbe } from './exchange/convergence-probe.ts'
import { DurableKeys } from './durable/durable-keys.ts'
import { Housekeeping, type Standing } from './housekeeping/housekeeping.ts'
import { Incoming } from './incoming.ts'
import { LocalAccess } from './local-access.ts'
import { MemberView } from './exchange/member-view.ts'
import { LWWRegisterKey } from './key.ts'
import type { PeerMetrics } from './metrics.ts'
import { PendingReads } from './quorum/pending-reads.ts'
import { PendingWrites } from './quorum/pending-writes.ts'
import type { ReplicatorMessage } from './protocol.ts'
import { Recovery, type Return } from './durable/recovery.ts'
import { RemovalMemory } from './housekeeping/removal-memory.ts'
import { Repair } from './exchange/repair.ts'
import { type RefusalReason, ReplicaTable } from './replica-table.ts'
import type { ReplicatorSettings } from './settings.ts'
import { Subscriptions } from './subscriptions.ts'
import { Waiters } from './waiters.ts'

/** Everything a replicator touches that is not its own. */
export interface ReplicatorHost {
  readonly self: UniqueAddress
  readonly replica: Replica
  readonly timers: TimerService
  /** Milliseconds on the monotonic clock. */
  now(): number
  /** Milliseconds on the wall clock. */
  wallMs(): number
  /** A number in [0, bound). */
  below(bound: number): number
  post(to: UniqueAddress, message: ReplicatorMessage): void
  /** Asks for one `flush` at the end of the turn. */
  soon(): void
  /** Calls `act` right after what is running now, before the host looks at sockets and timers again. */
  next(act: () => void): void
  refused(from: UniqueAddress, name: string, reason: RefusalReason, count: number): void
  /** Another node has a setting otherwise that all should have in common. */
  settingDiffers(node: UniqueAddress, setting: DifferentSetting): void
  /** A function of users threw, for the `count`th time: an update, a listener, or one that derives or enforces something. */
  functionFailed(error: unknown, count: number): void
  /** A value of this node could not write its changes: they are not sent. */
  notEncodable(name: string, error: unknown): void
  /** The store of durable keys refused a write, for the `count`th time. */
  notStored(error: unknown, count: number): void
  /** The store was away for so long that others may have forgotten removals. */
  cameBack(outcome: Return): void
}

/**
 * One node's replica of all replicated data, and its part in keeping all replicas the same.
 *
 * It ties the machines together: the table of values, what other nodes still need, who waits for
 * whom, repair, and who wants to hear of changes. Writes and what arrives are applied at once; sending,
 * acknowledging and telling listeners happen in `flush`, once per turn.
 */
export class Replicator {
  readonly table: ReplicaTable
  readonly subscriptions: Subscriptions
  readonly members: MemberView
  readonly counters: Counters = new Counters()
  /** What the code of this node does with it. */
  readonly local: LocalAccess
  /** What users gave has thrown: it is counted, and hurts nobody else. */
  readonly functionFailed = (error: unknown): void =>
    this.#host.functionFailed(error, this.counters.refuse('FunctionFailed'))
  readonly #host: ReplicatorHost
  readonly #dissemination: Dissemination
  readonly #writes: PendingWrites
  readonly #reads: PendingReads
  readonly #repair: Repair
  /** Values that may still hold removed elements. */
  readonly #uncompacted = new Set<Crdt>()
  readonly #durable: DurableKeys | undefined
  readonly #recovery: Recovery | undefined
  readonly #housekeeping: Housekeeping
  readonly #catchUp: CatchUp
  readonly #incoming: Incoming
  readonly #removals: RemovalMemory
  readonly #probe: ConvergenceProbe
  readonly #departures: Departures
  readonly #waiters = new Waiters()

  constructor(host: ReplicatorHost, settings: ReplicatorSettings) {
    this.#host = host
    this.subscriptions = new Subscriptions(this.functionFailed)
    this.#removals = new RemovalMemory(settings.tombstoneMs, host.wallMs())
    this.members = new MemberView(host.self, settings.areNeighbours)
    this.table = new ReplicaTable(host.replica, settings, (entry, since) => {
      this.#durable?.changed(entry)
      if (entry.value?.compactRemovals !== undefined) this.#uncompacted.add(entry.value)
      this.#housekeeping.changed(entry)
      if (this.subscriptions.changed(entry, since)) this.#soon()
    })
    const notEncodable = (name: string, error: unknown): void => {
      this.counters.refuse('NotEncodable')
      host.notEncodable(name, error)
    }
    this.#dissemination = new Dissemination(this.table, settings, {
      post: (to, message) => host.post(to, message),
      forgottenBefore: () => this.#forgottenBefore,
      notEncodable,
    })
    this.#durable =
      settings.durable &&
      new DurableKeys(this.table, settings.durable, {
        replica: host.self.uid,
        timers: host.timers,
        wallMs: () => host.wallMs(),
        soon: () => this.#soon(),
        notStored: (error, count) => host.notStored(error, count),
        notEncodable,
      })
    this.#recovery =
      settings.durable &&
      this.#durable &&
      new Recovery(
        { store: settings.durable.store, keys: this.#durable, table: this.table },
        settings.tombstoneMs,
        {
          timers: host.timers,
          now: () => host.now(),
          wallMs: () => host.wallMs(),
          forget: (name) => this.#dissemination.forget(name),
        },
      )
    this.#writes = new PendingWrites(host.timers, this.#dissemination, () => host.now())
    this.#departures = new Departures(this.#dissemination, this.#writes, host, settings.resendMs)
    this.#reads = new PendingReads({
      timers: host.timers,
      post: (node, message) => this.#post(node, message),
      merge: (name, valueType, state) => this.#incoming.merge(name, valueType, state),
      delete: (name) => void this.table.delete(name, host.now()),
    })
    this.#repair = new Repair(this.table, settings.messageBytesMax, {
      post: (node, message) => this.#post(node, message),
      stageOf: (node) => this.#dissemination.stageOf(node),
      needsAll: (node) => {
        this.#dissemination.push(node, this.table.entries)
        this.#dissemination.wasCompared(node)
        this.#soon()
      },
      needs: (node, difference) => {
        this.counters.repairs += Math.max(1, difference.ids.length)
        this.#dissemination.repair(node, difference)
        this.#soon()
      },
      removalsComparedSince: () => this.#removals.comparedSince(host.wallMs()),
      needsRemovals: (node) => this.#dissemination.repairRemovals(node),
      wasCompared: (node) => {
        this.#dissemination.wasCompared(node)
        this.#soon()
      },
    })
    this.#catchUp = new CatchUp(this.members, this.table, {
      now: () => host.now(),
      ask: (node) => this.#repair.begin(node, true),
    })
    const { table, members } = this
    this.#housekeeping = new Housekeeping(
      { table, members, dissemination: this.#dissemination, durable: this.#durable },
      {
        self: host.self,
        now: () => host.now(),
        post: (to, message) => host.post(to, message),
        soon: () => this.#soon(),
      },
      settings,
    )
    this.local = new LocalAccess(
      {
        table,
        members,
        subscriptions: this.subscriptions,
        counters: this.counters,
        dissemination: this.#dissemination,
        writes: this.#writes,
        reads: this.#reads,
        durable: this.#durable,
      },
      {
        now: () => host.now(),
        wallMs: () => host.wallMs(),
        below: (bound) => host.below(bound),
        soon: () => this.#soon(),
        hurry: () => this.#departures.hurry(),
        functionFailed: this.functionFailed,
      },
    )
    this.#incoming = new Incoming(
      {
        table: this.table,
        members: this.members,
        removals: this.#removals,
        counters: this.counters,
        dissemination: this.#dissemination,
        writes: this.#writes,
        reads: this.#reads,
        repair: this.#repair,
        durable: this.#durable,
        housekeeping: this.#housekeeping,
        catchUp: this.#catchUp,
      },
      {
        now: () => host.now(),
        post: (to, message) => host.post(to, message),
        soon: () => this.#soon(),
        hurry: () => this.#departures.hurry(),
        refused: (from, name, reason, count) => host.refused(from, name, reason, count),
        settingDiffers: (node, setting) => host.settingDiffers(node, setting),
      },
    )
    this.#probe = new ConvergenceProbe(
      (done) => this.#writeProbe(done),
      () => host.now(),
      settings.probeIntervalMs ?? Infinity,
    )
  }

  /**
   * Brings back durable keys; before that nothing else may be asked of it. Rejects with STORE_NOT_LOADED, and may
   * be called again then.
   */
  async load(): Promise<void> {
    const recovery = this.#recovery
    const before = await recovery?.load()
    if (recovery === undefined || before === undefined) return
    this.#housekeeping.replicaRemoved(before.replica, true)
    this.#removals.inheritFromStore(before.aliveAt)
    this.members.hasRecovered = false
    this.when(
      () => this.members.hasAllOfOthers,
      () => void this.#recover(recovery),
    )
  }

  /** What the others have is here; now it can be said what the store of this node is still good for. */
  async #recover(recovery: Recovery): Promise<void> {
    const outcome = await recovery.decide(this.#forgottenBefore)
    this.members.hasRecovered = true
    this.#soon()
    if (outcome === undefined) return
    for (const _ of outcome.lost) this.counters.refuse('AwayTooLong')
    this.#host.cameBack(outcome)
  }

  /** Something came from another replica. */
  receive(from: UniqueAddress, message: ReplicatorMessage): void {
    this.#incoming.receive(from, message)
  }

  // ---- what time does ----

  /** The end of a turn: sends what is due, acknowledges what came, tells listeners what changed. */
  flush(): void {
    this.#departures.flush()
    this.#durable?.flush()
    this.subscriptions.flush()
    this.#waiters.wake()
  }

  /** One round of repair with one random node; not with those that much is on its way to anyway. */
  gossipTick(): void {
    this.#repair.tick()
    this.#catchUp.goOn()
    if (this.#catchUp.isBusy) return
    const again = this.members.nextToAskAgain(this.#host.now())
    if (again !== undefined) {
      this.#repair.begin(again, true)
      return
    }
    const others = this.members.others.filter((each) => this.#dissemination.isQuiet(each))
    const node = others[this.#host.below(others.length)]
    if (node === undefined) return
    this.counters.repairRounds++
    this.#repair.begin(nodeKey(node), false)
  }

  /** Forgets removals that are old enough, and notes on disk that this node runs. */
  sweepTick(): void {
    this.table.collect(this.#forgottenBefore)
    // Until the node has heard what was removed meanwhile, its store is as old as it was.
    if (this.isComplete) this.#durable?.alive()
  }

  get #forgottenBefore(): number {
    return Math.floor(this.#removals.forgottenBefore(this.#host.wallMs()))
  }

  /** Time to measure how long a write takes until it is everywhere. */
  probeTick(): void {
    this.#probe.tick()
  }

  #writeProbe(done: (isEverywhere: boolean) => void): void {
    const count = (register: LWWRegister<number>): void => register.set((register.value ?? 0) + 1)
    // `keysMax` bounds the keys of users: where they have used it up, this one is wanted most.
    if (this.table.isFull) this.table.update(Probe, count, this.#host.now())
    this.local.update(Probe, count, PROBED, ({ type }) => done(type === 'Success'))
  }

  /** Forgets what all have to forget together. */
  housekeepingTick(standing: Standing): void {
    this.#housekeeping.tick(standing)
    for (const value of this.#uncompacted) {
      if (value.compactRemovals?.() !== true) this.#uncompacted.delete(value)
    }
  }

  isDurable(name: string): boolean {
    return this.#durable?.isDurable(name) ?? false
  }

  /** See `DistributedData`. */
  retire(replica: string): void {
    this.#housekeeping.replicaRemoved(replica, true)
  }

  #soon(): void {
    this.#departures.soon()
  }

  // ---- the cluster ----

  membersChanged(members: readonly Member[], unreachable: readonly Member[] = []): void {
    if (!this.members.hasAllOfOthers) this.#recovery?.meetOthers()
    for (const change of this.members.update(members, unreachable, this.#host.now())) {
      if (change.type === 'Joined') {
        this.#dissemination.add(change.node, change.isNeighbour)
        // It may have asked before it was known here.
        if (this.members.isComplete) this.#repair.begin(nodeKey(change.node), false)
      } else {
        this.#dissemination.remove(change.node)
        this.#writes.nodeRemoved(change.node)
        this.#reads.nodeRemoved(change.node)
        this.#housekeeping.replicaRemoved(change.uid)
        this.#repair.nodeRemoved(change.node)
        this.#incoming.nodeRemoved(change.node)
      }
    }
    this.#catchUp.goOn()
    this.#soon()
  }

  /** `node` can be reached again. */
  reachable(node: UniqueAddress): void {
    this.#dissemination.reachable(nodeKey(node))
    this.#soon()
  }

  /** All that was there before this node is here. */
  get isComplete(): boolean {
    return this.members.isComplete && !this.members.wasClockBehind
  }

  /** True when all nodes have acknowledged everything that was written here. */
  get isDrained(): boolean {
    return this.#dissemination.isDone
  }

  /** Calls `resolve` at the end of the turn in which `isReached` holds; returns how to give up. */
  when(isReached: () => boolean, resolve: () => void): () => void {
    this.#soon()
    return this.#waiters.add(isReached, resolve)
  }

  /** Resolves when what changed until now is on disk, as far as it has to be, and the store is closed. */
  async close(): Promise<void> {
    this.#recovery?.stop()
    await this.#durable?.drain()
    await this.#durable?.close()
  }

  /** No timers, no messages any more. */
  stop(): void {
    this.#departures.stop()
  }

  // ---- counting ----

  get deltasSent(): number {
    return this.#dissemination.deltasSent
  }

  get bytesSent(): number {
    return this.#dissemination.bytesSent
  }

  get convergenceMs(): number | undefined {
    return this.#probe.lagMs
  }

  get storeFailures(): number {
    return this.#durable?.failures ?? 0
  }

  /** Why the last write to the store of durable keys failed; undefined when it did not. */
  get storeTrouble(): unknown {
    return this.#durable?.trouble
  }

  /** How well the other nodes keep up. */
  lags(): Iterable<PeerMetrics> {
    return this.#dissemination.lags(this.#host.now())
  }

  #post(node: string, message: ReplicatorMessage): void {
    const to = this.members.addressOf(node)
    if (to !== undefined) this.#host.post(to, message)
  }
}

const Probe = LWWRegisterKey.create<number>('troupe/probe')
const PROBED = writeAll({ timeoutMs: 5_000 })
