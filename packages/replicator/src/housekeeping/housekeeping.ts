import type { UniqueAddress } from '@troupe/cluster'
import { nodeKey } from '@troupe/cluster/spi'
import { reserveMsOf } from '../durable/copy-rules.ts'
import type { DurableKeys } from '../durable/durable-keys.ts'
import { type Header, writerOf } from '../durable/durable-record.ts'
import type { Environment } from '../environment.ts'
import { CommonSettings } from '../exchange/common-settings.ts'
import type { Dissemination } from '../exchange/dissemination.ts'
import type { MemberView, MemberViewChange } from '../exchange/member-view.ts'
import type { HousekeepingStep, MessageOf } from '../protocol.ts'
import type { Entry, ReplicaTable } from '../replica-table.ts'
import { ageOf, type Fact, factOf, pagesOf } from './ages.ts'
import { Agreement, type StepTaken } from './agreement.ts'
import { Expiry } from './expiry.ts'
import { Granters } from './granters.ts'
import { History } from './history.ts'
import { Inheritance } from './inheritance.ts'
import { OwnCopy } from './own-copy.ts'
import { PrunedValues } from './pruned-values.ts'
import { isSettled, Pruning, replicasByType, replicasIn, RIGHTS } from './pruning.ts'
import type { RemovalMemory } from './removal-memory.ts'
import { SpentIds } from './spent-ids.ts'
import { Succession } from './succession.ts'
import { SETTLE_MS, Takeover } from './takeover.ts'
import { type JudgedStep, verdictOn } from './verdict.ts'

export interface Standing {
  /** Whether this node is the cluster's leader. */
  readonly leads: boolean
  /** Whether all members are reachable. */
  readonly isQuiet: boolean
}

type Step = Pick<MessageOf<'Step'>, 'round' | 'step' | 'names'>

/**
 * Coordinates garbage collection across all members. The leader proposes each step, and any member can refuse.
 *
 * - A deleted name is freed when no member has a value (`Ask`), all have dropped the deletion (`Retire`), and
 *   all know that (`Release`).
 * - A key expires when it is idle on all members (`Idle`), and still is in the next step (`Expire`).
 * - A departed replica's id is dropped when no value depends on it (`Inactive`). That is done twice (`Forget`,
 *   `Forgotten`), because a delta in flight can bring it back.
 * - Until then, the id is dropped from single values in which no member needs it (`Spent`). That is checked three
 *   times over `SETTLE_MS`, so that no addition is still in flight.
 *
 * A process passes the facts behind these decisions to joiners, to the remaining members when it leaves, and to its
 * successor through the durable store. README.md in this folder states the invariants.
 */
export class Housekeeping {
  readonly inheritance: Inheritance
  readonly #expiry: Expiry
  readonly values: PrunedValues
  readonly succession: Succession = new Succession()
  readonly granters: Granters = new Granters()
  readonly isMember = (replica: string): boolean =>
    replica === this.#env.self.uid || this.#members.others.some(({ uid }) => uid === replica)
  readonly #env: Environment
  readonly #table: ReplicaTable
  readonly #members: MemberView
  readonly #dissemination: Dissemination
  readonly #removals: RemovalMemory
  readonly #durable: DurableKeys | undefined
  readonly #pruning: Pruning
  readonly #history = new History()
  readonly #takeover = new Takeover()
  readonly #copy = new OwnCopy()
  readonly #retirement: Agreement<HousekeepingStep>
  readonly #expiration: Agreement<HousekeepingStep>
  readonly #forgetting: Agreement<HousekeepingStep>
  readonly #dropping: Agreement<HousekeepingStep>
  readonly #spent: SpentIds
  /**
   * A hash of the setting `expireAfterMs`. A leaving node sends its keys' access times with this hash. If the hashes
   * differ, it tracked other keys, so its times are incomplete.
   */
  readonly #expiryId: string
  readonly #handedOver = new Set<string>()
  readonly #withoutAges = new Set<string>()
  /** The uids of the processes that count as outlived once recovery has merged and stored their copies. */
  readonly #outlivedSoon = new Set<string>()
  #isLeaving = false
  #isClosing = false
  /** Whether the header carries the keys' access times, as that of the cluster's last member does at shutdown. */
  #storesUses = false
  /** The members that have received all data of this node. */
  readonly #caughtUp = new Map<string, UniqueAddress>()
  /** The synced members that have yet to be told for which bounded counters this node now grants rights. */
  readonly #uninformed = new Set<string>()
  #rounds = 0
  #scannedAt = -Infinity
  #tickedAt: number

  constructor(
    env: Environment,
    table: ReplicaTable,
    members: MemberView,
    dissemination: Dissemination,
    removals: RemovalMemory,
    durable: DurableKeys | undefined,
  ) {
    const { settings, counters } = env
    this.#env = env
    this.#table = table
    this.#members = members
    this.#dissemination = dissemination
    this.#removals = removals
    this.#durable = durable
    this.#tickedAt = env.now()
    this.inheritance = new Inheritance(env)
    this.#expiry = new Expiry(settings.expireAfterMs, (name) => table.find(name))
    this.#expiryId = String(new CommonSettings(settings).said(true).expiry)
    this.#pruning = new Pruning(settings.pruneAfterMs, () => counters.refuse('TooManyDeparted'))
    this.values = new PrunedValues(env, table, dissemination, durable)
    const next = (): number => ++this.#rounds
    this.#retirement = new Agreement(['Ask', 'Retire', 'Release'], next, 'AtNextTick')
    this.#expiration = new Agreement(['Idle', 'Expire'], next, 'AtOnce')
    this.#forgetting = new Agreement(['Inactive', 'Forget', 'Forgotten'], next, 'AtNextTick')
    this.#dropping = new Agreement(['Spent', 'Spent', 'Spent', 'Drop', 'Drop'], next, 'AtNextTick')
    this.#spent = new SpentIds(settings, table, durable)
    table.onProgramCopy = () => {
      if (!this.#spent.programCopied()) return
      for (const to of members.others) this.inheritance.send(to, [...this.#spent.facts(env.now())])
    }
  }

  // ---- uses of keys ----

  /**
   * Starts tracking a new key's expiry. Changes received later do not postpone the expiry here: some are only pruning,
   * and the node that made a real write vetoes the expiry itself.
   */
  added(entry: Entry): void {
    entry.canExpire = this.#expiry.afterMs(entry.name) < Infinity
    this.#expiry.used(entry.name, this.#members.isComplete ? entry.changedAt : -Infinity)
  }

  read(entry: Entry): void {
    if (!entry.canExpire) return
    this.#expiry.usedNow(entry.name, this.#env.now())
    if (!this.#isLeaving) return
    // Send the access time directly, because this leaving process may exit before its queued messages are acknowledged.
    const ages = [ageOf({ kind: 'Used', name: entry.name, at: 0 }, 0)]
    for (const to of this.#members.others)
      if (this.#env.sharesAges(to)) this.#env.post(to, { type: 'Ages', number: 0, ages })
  }

  written(entry: Entry): void {
    this.read(entry)
    if (this.#copy.written(entry.name) || this.#storesUses) this.#store()
  }

  // ---- bounded counter grants ----

  grantsChanged(): void {
    for (const node of this.#caughtUp.keys()) this.#uninformed.add(node)
    this.#env.soon()
  }

  /**
   * Tells peers which bounded counters' rights this node grants. Skips peers with unacknowledged housekeeping messages,
   * so that announcements do not pile up.
   */
  announceGrants(): void {
    if (this.#uninformed.size === 0 || this.#isLeaving) return
    for (const node of this.#uninformed) {
      if (this.inheritance.isSendingTo(node)) continue
      this.#uninformed.delete(node)
      const to = this.#caughtUp.get(node)
      if (to !== undefined) this.inheritance.send(to, [this.#grants(this.#env.now())])
    }
  }

  #grants(at: number): Fact {
    return { kind: 'Grants', names: this.granters.own, at }
  }

  // ---- sharing and storing facts ----

  memberChanged(change: MemberViewChange): void {
    const at = this.#env.now()
    if (change.type === 'Joined') {
      this.#pruning.joined(change.node.uid)
      this.#history.joined(change.node.uid)
      this.#copy.survivors.add(change.node.uid)
      this.#copy.peers.add(change.node.uid)
    } else {
      const { node, uid: name } = change
      this.#pruning.departed(name)
      this.#spent.departed(name, at)
      this.inheritance.nodeRemoved(node)
      this.#caughtUp.delete(node)
      this.granters.announced.delete(name)
      if (!this.#handedOver.delete(node)) {
        this.#expiry.restartAll(at)
        if (this.#durable !== undefined) this.#pruning.mayReturn(name, at)
      }
      if (this.#withoutAges.delete(name)) this.#learn({ kind: 'OutlivedEarlierRelease', at })
      // If this node is itself downed or exiting, it cannot know whether it will outlive the removed member.
      const { isMember, status } = this.#members
      if (isMember || status === 'Joining' || status === 'WeaklyUp') {
        this.#copy.survivors.delete(name)
        if (!isMember || (status === 'Up' && !this.#isLeaving)) this.#copy.peers.delete(name)
        if (isMember) this.#copy.outlived = name
        if (this.#isShared && !this.#members.hasRecovered) this.#outlivedSoon.add(name)
        else if (this.#isShared || this.#takeover.runningSince <= at)
          this.#learn({ kind: 'Outlived', name, at })
      }
    }
    this.#stopLeading()
    this.#store()
    if (change.type === 'Removed') this.inheritRights()
  }

  /** Whether this node reads the stored copies of departed members. */
  get #isShared(): boolean {
    return this.#durable?.store.troupeSlots !== undefined
  }

  retire(replica: string): void {
    const fact: Fact = { kind: 'Retired', replica, heir: this.#env.self.uid, at: this.#env.now() }
    this.#learn(fact)
    for (const to of this.#members.others) this.inheritance.send(to, [fact])
    this.#store()
  }

  /** Sends deletion times, pruning state and other housekeeping facts to `node`, once it has all this node's data. */
  caughtUp(node: UniqueAddress): void {
    const now = this.#env.now()
    // A peer on an earlier release cannot report when departed members last used each key, so treat all keys as just
    // used.
    if (!this.#env.sharesAges(node)) {
      this.#expiry.restartAll(now)
      this.#withoutAges.add(node.uid)
      // The peer's store may have restored replica ids that were already pruned, so prune them again.
      for (const fact of this.#history.facts())
        if (fact.kind === 'Forgotten') this.#pruning.inherit(fact.name, Infinity)
    }
    if (!this.#env.dropsSpentIds(node)) this.#spent.mayStore(node.uid)
    if (this.#caughtUp.has(nodeKey(node))) return
    this.#caughtUp.set(nodeKey(node), node)
    if (this.#members.isComplete) this.#takeover.running(now)
    const facts = [...this.#running(now), ...this.#past(now), ...this.#replicas(now)]
    facts.push(...this.#spent.facts(now))
    for (const { name, changedAt } of this.#table.deleted)
      facts.push({ kind: 'Deleted', name, at: changedAt })
    this.inheritance.send(node, [...facts, this.#grants(now), ...this.#announcement(now)])
  }

  /** Sends this leaving node's pruning state and key access times to all members. */
  handOver(): void {
    const now = this.#env.now()
    this.#isLeaving = true
    this.#stopLeading()
    const facts = [...this.#replicas(now), ...this.#uses(now)]
    for (const to of this.#members.others) this.inheritance.send(to, facts)
  }

  /** Records that the remaining members have acknowledged all this node's writes. */
  superseded(): void {
    this.#copy.unsent = new Set()
    this.#store()
  }

  agesReceived(from: UniqueAddress, { number, ages }: MessageOf<'Ages'>): void {
    const now = this.#env.now()
    for (const age of ages) this.#learn(factOf(age, now), from)
    if (ages.some(({ kind }) => kind === 'Copy')) this.inheritRights()
    if (ages.some(({ kind }) => kind !== 'Used')) this.#confirmCopies()
    this.#env.post(from, { type: 'AgesTaken', number })
  }

  /** Begins recovery, if there is a stored copy to restore. `header` is that of this node's copy. */
  loaded(header: Header | undefined): void {
    if (header !== undefined || this.#isShared) this.#copy.loaded(header)
    if (header !== undefined) this.#learnStored(header)
    this.#store()
  }

  /**
   * Loads the pruning and expiry state from a copy's header. Skips the `Copy` facts, which describe that copy and other
   * restored ones: they apply only once its data is restored.
   */
  #learnStored({ ages = [], notedAt = Infinity }: Header): void {
    const now = this.#env.now()
    const awayMs = Math.max(0, this.#env.wallMs() - notedAt)
    // Most stored ages do not advance while the node is down. The exception is how long no value has needed a departed
    // replica's id. That is safe, because `RemovalMemory` must also allow dropping the id.
    for (const age of ages)
      if (age.kind !== 'Copy')
        this.#learn(factOf(age, age.kind === 'Inactive' ? now - awayMs : now))
  }

  /** Returns how long the cluster had run without this process at time `at`, or undefined if it has no record of that. */
  outlivedMs(replica: string, at: number = this.#env.now()): number | undefined {
    const outlivedAt = this.#history.timeOf('Outlived', replica)
    return outlivedAt === undefined ? undefined : Math.max(0, at - outlivedAt)
  }

  /** Returns `outlivedMs` for this node's previous process. Call it after the initial sync. */
  rejoined(header: Header): number | undefined {
    const outlivedMs = this.outlivedMs(writerOf(header))
    this.#assumeUses(header, outlivedMs)
    return outlivedMs
  }

  /**
   * Treats every key as used when a copy's process left the cluster, unless its access times are in the copy, or with
   * the members that outlived it.
   */
  #assumeUses({ ages = [], unsent }: Header, outlivedMs: number | undefined): void {
    const hasUses = ages.some(({ kind, name }) => kind === 'HandedOver' && name === this.#expiryId)
    const isHandedOver = outlivedMs !== undefined && unsent !== undefined
    if (!hasUses && !isHandedOver) this.#expiry.restartAll(this.#env.now() - (outlivedMs ?? 0))
  }

  /**
   * Records that the copy in another node slot is merged. Unless a member owns that slot, the copy counts as restored,
   * so that the counts and rights in it are taken over.
   */
  copyMerged(header: Header, outlivedMs: number | undefined): void {
    this.#learnStored(header)
    if (this.isMember(header.replica)) return
    this.#assumeUses(header, outlivedMs)
    for (const age of header.ages ?? [])
      if (age.kind === 'Copy') this.#learn(factOf(age, this.#env.now()))
    this.#outlivedSoon.add(writerOf(header))
  }

  /**
   * Called when the durable keys are recovered. Records which store this node has loaded, if any, and tells the peers.
   * `isRestored` is false if the store was discarded as too old.
   */
  recovered(header: Header | undefined, isRestored: boolean): void {
    const copies = this.#copy.recovered(this.#env.now())
    for (const fact of isRestored ? copies : []) {
      this.#learn(fact)
      if (fact.kind === 'Copy' && header && fact.copy.writer === writerOf(header))
        this.succession.own = fact.copy
    }
    this.copiesSettled()
  }

  /** Tells the peers which copies this node has restored or merged. */
  copiesSettled(): void {
    const at = this.#env.now()
    for (const name of this.#outlivedSoon) this.#learn({ kind: 'Outlived', name, at })
    this.#outlivedSoon.clear()
    const facts = [...this.#history.facts(), ...this.#announcement(at)]
    for (const to of this.#caughtUp.values()) this.inheritance.send(to, facts)
    this.#confirmCopies()
  }

  /** Takes over the previous process's counter rights in `entries` (default: all keys), if that is safe. */
  inheritRights(entries?: readonly Entry[]): void {
    if (!this.#isEarly || this.#isLeaving) return
    const { predecessor } = this.succession
    if (predecessor !== undefined && this.#members.others.every(this.#hasAnnouncement))
      this.values.inherit(predecessor, entries)
  }

  /**
   * Whether `node` has acknowledged this node's announcement of which durable store it has loaded. False for a node of
   * an earlier release: it receives no announcement, and does not report the cluster's uptime, which `#isEarly` needs.
   */
  readonly #hasAnnouncement = (node: UniqueAddress): boolean =>
    this.#env.sharesAges(node) &&
    this.#caughtUp.has(nodeKey(node)) &&
    !this.inheritance.isSendingTo(nodeKey(node))

  get #isEarly(): boolean {
    return this.#takeover.isEarly(this.#env.now(), this.#env.settings.pruneAfterMs)
  }

  #announcement(at: number): readonly Fact[] {
    const { own } = this.succession
    if (own === undefined || !this.#isEarly) return []
    return [{ kind: 'Copy', copy: { ...own, successor: this.#env.self.uid }, at }]
  }

  #confirmCopies(): void {
    const confirmed = this.#history.confirm(this.isMember)
    for (const { departed, active, survivors } of confirmed) {
      for (const id of survivors)
        if (!this.isMember(id) && !confirmed.some(({ writer }) => writer === id))
          this.#pruning.mayReturn(id, this.#env.now())
      for (const id of departed) if (!this.isMember(id)) this.#pruning.departed(id)
      for (const remnant of active) this.#pruning.inherit(remnant, Infinity)
    }
    this.#store()
  }

  /**
   * Updates the store's header at shutdown, if the initial sync has finished. The cluster's last member includes its
   * key access times.
   */
  close(isLast: boolean): void {
    if (!this.#members.isComplete) return
    this.#isClosing = true
    this.#storesUses = this.#expiry.isEnabled && isLast
    this.#store()
  }

  #store(): void {
    this.#durable?.note((hasAllChanges) => {
      const now = this.#env.now()
      this.#copy.isClosed = (this.#isClosing && hasAllChanges) || undefined
      const { departed, active } = this.#pruning.unpruned
      const unpruned = {
        departed: [...this.#members.others.map(({ uid }) => uid), ...departed],
        active,
      }
      const facts = [
        ...this.#past(now),
        ...[...this.#pruning.facts(now)].filter(isSettled),
        // Non-durable keys vanish with the last member, so skip their times.
        ...(this.#storesUses ? this.#uses(now) : []).filter(
          (fact) => fact.kind !== 'Used' || this.#durable?.isDurable(fact.name),
        ),
      ]
      return this.#copy.notes(this.#env.self.uid, unpruned, facts, now, this.#env.wallMs())
    })
  }

  /**
   * Passes a housekeeping fact to the component that tracks it. `from` is undefined if it comes from this node or its
   * store.
   */
  #learn(fact: Fact, from?: UniqueAddress): void {
    const ageMs = this.#env.now() - fact.at
    switch (fact.kind) {
      case 'Used':
        return this.#expiry.used(fact.name, fact.at)
      case 'AllUsed':
        return this.#expiry.restartAll(fact.at)
      case 'Active':
      case 'Inactive':
        return this.#pruning.inherit(fact.name, fact.kind === 'Active' ? Infinity : fact.at)
      case 'Departed':
        return this.isMember(fact.name) ? undefined : this.#pruning.departed(fact.name, ageMs)
      case 'Retired':
        return this.#pruning.retired(fact.replica, fact.heir, this.isMember)
      case 'Running':
        this.#takeover.running(fact.at)
        return this.#removals.inheritStart(this.#env.wallMs() - ageMs)
      case 'Deleted':
        return this.#table.deletedSince(fact.name, fact.at)
      case 'HandedOver':
        if (from === undefined || fact.name !== this.#expiryId) return
        this.#handedOver.add(nodeKey(from))
        return void this.#copy.survivors.delete(from.uid)
      case 'Copy':
        this.#pruning.returned(fact.copy.writer, this.#env.now())
        if (from === undefined || fact.copy.successor !== from.uid) this.#history.learn(fact)
        else if (this.#isEarly) this.succession.announced(fact.copy)
        return
      case 'Grants':
        return void (from && this.granters.announced.set(from.uid, fact.names))
      case 'Ids':
        return from && this.#spent.learn(fact.name, fact.at, from.uid)
      case 'Outlived':
        return this.isMember(fact.name) ? undefined : this.#history.learn(fact)
      case 'OutlivedEarlierRelease':
      case 'Expires':
      case 'Forgotten':
        return this.#history.learn(fact)
    }
  }

  /**
   * Yields the cluster's start time for a newly synced peer. A current member may leave before that peer has seen it,
   * so each is also reported as departed (`Outlived`). The peer ignores that for the members that it knows.
   */
  *#running(now: number): Generator<Fact> {
    if (this.#takeover.runningSince === Infinity) return
    yield { kind: 'Running', at: this.#takeover.runningSince }
    for (const { uid } of this.#members.others) yield { kind: 'Outlived', name: uid, at: now }
  }

  *#past(now: number): Generator<Fact> {
    yield { kind: 'Expires', afterMs: this.#env.settings.expireAfterMs, at: now }
    yield* this.#history.facts()
  }

  *#replicas(now: number): Generator<Fact> {
    for (const { uid } of this.#members.others) yield { kind: 'Departed', name: uid, at: now }
    yield* this.#pruning.facts(now)
  }

  #uses(now: number): readonly Fact[] {
    return [...this.#expiry.facts(now), { kind: 'HandedOver', name: this.#expiryId, at: now }]
  }

  // ---- agreements ----

  tick({ leads, isQuiet }: Standing): void {
    const now = this.#env.now()
    if (isQuiet) this.#pruning.waited(now - this.#tickedAt)
    this.#tickedAt = now
    this.#expiry.sweep(now)
    if (!this.#members.isComplete || this.#isLeaving) return
    this.#takeover.running(now)
    this.#reviewCopies(now)
    if (leads && isQuiet) this.#takeover.leading(now)
    else this.#stopLeading()
    const hasPruned = this.#prune(now)
    if (!leads || !isQuiet) return
    const others = this.#members.others.map(nodeKey)
    this.#retirement.tick(others, this.#retirable(now))
    this.#expiration.tick(others, this.#expiry.idle(now))
    this.#forgetting.tick(others, hasPruned ? this.#inactive(now) : [])
    this.#dropping.tick(others, hasPruned ? this.#spentIds(now) : [])
    this.#lead()
  }

  /**
   * Handles restored stores that may be outdated, because a node with newer data has not returned. Warns that their
   * bounded counter rights are withheld. After `tombstoneMs` no newer store can return, so their departed replicas are
   * then pruned from all other types.
   */
  #reviewCopies(now: number): void {
    const { pruneAfterMs, tombstoneMs } = this.#env.settings
    const overdue = replicasIn(this.#history.overdue(now - pruneAfterMs))
    const outlivedBefore = now - this.#restorableMs - reserveMsOf(this.#env.settings)
    const lapsed = this.#history.forgetBefore(now - tombstoneMs, outlivedBefore)
    if (overdue.size + lapsed.length === 0) return
    const active = this.values.activeReplicas()
    this.#pruning.departedInDoubt(replicasIn(lapsed), active.keys())
    for (const id of replicasIn([this.#pruning.unpruned], RIGHTS)) overdue.delete(id)
    const replicas = [...overdue].filter((id) => active.get(RIGHTS)?.has(id))
    if (replicas.length > 0) this.#env.log.warn({ replicas }, RIGHTS_STRANDED)
  }

  /**
   * Scans the values for departed replicas, when due. Returns whether this node, as leader, began to take over their
   * counts and rights.
   */
  #prune(now: number): boolean {
    const { pruneAfterMs } = this.#env.settings
    const pruning = this.#pruning
    if (!pruning.hasWork || now - this.#scannedAt < pruneAfterMs / SCANS) return false
    this.#scannedAt = now
    if (pruning.scanned(this.values.activeReplicas(), now)) this.#store()
    if (!this.#takeover.isDue(now, pruneAfterMs)) return false
    const round = ++this.#rounds
    this.#takeover.callRoll(round, this.#caughtUp.keys())
    for (const to of this.#caughtUp.values())
      this.#env.post(to, { type: 'Step', round, step: 'Idle', names: [] })
    if (this.#takeover.replied(nodeKey(this.#env.self), round)) this.#takeOver()
    return true
  }

  /** Returns the pairs of CRDT type and departed replica that the leader can propose to forget. */
  #inactive(now: number): readonly string[] {
    if (!this.#members.others.every((node) => this.#env.sharesAges(node))) return []
    // Wait while a store written by an earlier release could return. It would restore the replica ids, without the
    // facts needed to prune them again.
    if (this.#durable !== undefined && this.#history.timeOf('OutlivedEarlierRelease') !== undefined)
      return []
    return this.#pruning.remnants.filter((remnant) => this.#goesAlong('Inactive', remnant, now))
  }

  #spentIds(now: number): Iterable<string> {
    return this.#areAllCurrent
      ? this.#spent.names(replicasByType(this.#pruning.unpruned.active), now)
      : []
  }

  /**
   * Whether all members have the protocol feature `SpentIds`. Only then may the leader drop replica ids from single
   * keys, and prune counters in the compact format.
   */
  get #areAllCurrent(): boolean {
    return this.#members.others.every((node) => this.#env.dropsSpentIds(node))
  }

  #takeOver(): void {
    const heirs = new Map([...this.#pruning.heirs].filter(([, heir]) => this.isMember(heir)))
    const departed = replicasByType(this.#pruning.remnants)
    // The next tick continues an unfinished takeover, after a new roll call.
    if (!this.values.takeOver(departed, heirs, this.#areAllCurrent)) this.#scannedAt = -Infinity
  }

  get #agreements(): readonly Agreement<HousekeepingStep>[] {
    return [this.#retirement, this.#expiration, this.#forgetting, this.#dropping]
  }

  #stopLeading(): void {
    this.#takeover.stop()
    for (const agreement of this.#agreements) agreement.stop()
  }

  #lead(): void {
    for (const agreement of this.#agreements) {
      for (let step = agreement.next(); step !== undefined; step = agreement.next()) {
        const taken = this.#take(step)
        const refused = new Set(taken.refused)
        const names = step.names.filter((name) => !refused.has(name))
        for (const to of this.#members.others) this.#env.post(to, { type: 'Step', ...step, names })
        agreement.answered(nodeKey(this.#env.self), taken)
      }
    }
  }

  /** Applies a garbage collection step, normally from the leader, and replies with the items that this node refuses. */
  stepReceived(from: UniqueAddress, step: Step): void {
    const taken = this.#take(step)
    const { refused } = taken
    this.#env.post(from, { type: 'StepTaken', ...taken })
    if (refused.length === 0) return
    if (step.step === 'Idle' && this.#env.sharesAges(from)) {
      // Send the access times, so that the leader stops proposing these keys until they are due.
      const now = this.#env.now()
      const ages = Array.from(this.#expiry.facts(now, refused), (fact) => ageOf(fact, now))
      this.#env.post(from, { type: 'Ages', number: 0, ages })
    } else if (step.step === 'Expire') {
      // This node vetoed the expiry in its last phase, when the other members have already dropped the keys. So send
      // the keys to them again.
      const entries = refused.flatMap((name) => this.#table.find(name) ?? [])
      for (const { life } of entries) life?.keptAlive()
      for (const node of this.#dissemination.nodeKeys) this.#dissemination.push(node, entries)
      this.#env.soon()
    }
  }

  stepTaken(node: string, taken: StepTaken): void {
    if (this.#takeover.replied(node, taken.round)) this.#takeOver()
    for (const agreement of this.#agreements) agreement.answered(node, taken)
    this.#lead()
  }

  #take({ round, step, names }: Step): StepTaken {
    const now = this.#env.now()
    if (step === 'Forget' || step === 'Forgotten') {
      const replicas = replicasByType(names)
      this.values.forget((type) => replicas.get(type))
      for (const name of step === 'Forgotten' ? names : []) {
        this.#pruning.forgotten(name)
        if (this.#durable !== undefined) this.#learn({ kind: 'Forgotten', name, at: now })
      }
      this.#store()
      return { round, refused: [], leftOver: [] }
    }
    if (step === 'Spent' || step === 'Drop') {
      const isSpent = (name: string): boolean =>
        this.#members.isComplete && this.#spent.isSpent(name, now)
      if (step === 'Drop') for (const name of names.filter(isSpent)) this.#spent.drop(name)
      return { round, refused: names.filter((name) => !isSpent(name)), leftOver: [] }
    }
    const refused = names.filter((name) => !this.#goesAlong(step, name, now))
    // Store how long each departed member has been gone, so that one that returns after a full restart discards these
    // expired keys.
    if (step === 'Expire') this.#store()
    const [leftOver = []] = step === 'Ask' ? pagesOf(this.#table.retired, String) : []
    return { round, refused, leftOver }
  }

  /** Applies a garbage collection step to the key or departed replica `name`. Returns false if this node refuses. */
  #goesAlong(step: JudgedStep, name: string, now: number): boolean {
    const entry = this.#table.find(name)
    const isIdle =
      step === 'Inactive'
        ? this.#isForgettable(name, now - this.#inactiveMinMs)
        : entry !== undefined && this.#expiry.isIdle(entry, now)
    const verdict = verdictOn(step, entry, isIdle, this.#members.isComplete)
    // Expiry has two phases, `Idle` and `Expire`. A local write between them keeps the key, and reaches the peers
    // before this node's veto does. So declare a counter's counts valid now, or the peers could discard them as
    // outdated.
    if (step === 'Idle' && isIdle) entry?.life?.keptAlive()
    if (verdict === 'Expire') {
      this.#table.expire(entry as Entry)
      this.#expiry.forget(name)
    } else if (verdict === 'Retire') this.#table.retire(name)
    else if (verdict === 'Release') this.#table.release(name)
    if (verdict === 'Expire' || verdict === 'Retire') {
      this.#dissemination.forget(name)
      this.#durable?.forget(name)
    }
    return verdict !== 'Refuse'
  }

  #isForgettable(remnant: string, since: number): boolean {
    const pruning = this.#pruning
    return pruning.isInactiveSince(remnant, since) && !pruning.mayBeRepeated(remnant, since)
  }

  /**
   * How long no value must have needed a departed replica's id before the id is dropped. With a durable store, the wait
   * lasts until older stores, which could still need the id, can no longer be restored.
   */
  get #inactiveMinMs(): number {
    return this.#durable === undefined ? SETTLE_MS : this.#restorableMs
  }

  /** The age of the oldest store that can still be restored. */
  get #restorableMs(): number {
    const wallMs = this.#env.wallMs()
    return Math.max(this.#env.settings.tombstoneMs, wallMs - this.#removals.forgottenBefore(wallMs))
  }

  /**
   * Yields the deleted keys that are ready for cleanup: their tombstone is old enough to drop, or is dropped already
   * while the name is still blocked.
   */
  *#retirable(now: number): Generator<string> {
    yield* this.#table.retired
    for (const { name, changedAt } of this.#table.deleted) {
      const isDurable = this.#durable?.isDurable(name) === true
      const ageMs = isDurable ? this.#env.settings.tombstoneMs : DELETED_MIN_MS
      if (now - changedAt >= ageMs) yield name
    }
  }
}

const RIGHTS_STRANDED =
  'bounded counter rights are withheld because a newer stored copy may exist; start the missing nodes, or call data.retire() for these replicas'
/** How long a non-durable key's deletion is kept at least, so that no earlier delta is still in flight. */
const DELETED_MIN_MS = 30_000
/** The number of scans of all values per `pruneAfterMs`, while pruning is pending. */
const SCANS = 10
