import type { Header } from '../durable/durable-record.ts'
import type { FutureRecord } from '../recovery/future-records.ts'
import { Recovery } from '../recovery/recovery.ts'
import { SlotCopyMerger } from '../recovery/slot-copy-merger.ts'
import type { Parts } from './parts.ts'

type When = (isReached: () => boolean, resolve: () => void) => void

/**
 * Brings a starting node's durable keys back: loads its store, waits for the initial sync, merges the copies in other
 * node slots, and then restores or discards the remaining records. Later, it merges the copies of a departed quorum.
 */
export class Startup {
  /** Undefined without a durable store. */
  readonly recovery: Recovery | undefined
  /**
   * Asks the app to fill its mirrors, and returns whether it has. `whenComplete` calls it after the initial sync, and
   * again after each flush.
   */
  requestMirrors: () => boolean = () => true
  readonly #copyMerger: SlotCopyMerger | undefined
  readonly #parts: Parts
  readonly #onceTrue: When

  constructor(parts: Parts, when: When) {
    const { env, table, members, dissemination, horizon, housekeeping, durable } = parts
    const recovery =
      durable && new Recovery(env, table, durable, dissemination, parts.staleDeletions)
    if (recovery) recovery.onKeyRestored = (name) => housekeeping.keyRestored(name)
    const slots = durable?.store.troupeSlots
    this.recovery = recovery
    this.#copyMerger =
      slots && recovery && new SlotCopyMerger(env, slots, members, housekeeping, horizon, recovery)
    this.#parts = parts
    this.#onceTrue = when
  }

  /**
   * Loads durable keys. It must finish before writes, ticks and membership changes. Rejects with STORE_NOT_LOADED, and
   * can then be retried.
   */
  async load(): Promise<void> {
    const { members, housekeeping, horizon } = this.#parts
    const [recovery, others] = [this.recovery, this.#copyMerger]
    const before = await recovery?.load(others && (() => others.readSlotHeaders()))
    housekeeping.storeLoaded(before, recovery?.isStoreStale === true)
    if (recovery === undefined || (before === undefined && others === undefined)) return
    if (before !== undefined) horizon.raiseForStoredCopy(before.aliveAt)
    members.hasRecovered = false
    // A node whose clock is behind has refused its peers' data. If they depart meanwhile, it needs their copies.
    const hasSynced = (): boolean =>
      members.hasSyncedFromAll && !(others && members.isSyncBlockedByClock)
    this.#onceTrue(hasSynced, () => void this.#recover(recovery, before))
  }

  /** Restores or discards the remaining stored records, once the peers' data has arrived. */
  async #recover(recovery: Recovery, before: Header | undefined): Promise<void> {
    const { env, table, members, housekeeping, durable, horizon, startupQueue, subscriptions } =
      this.#parts
    // The other copies come first, because they show whether this node's own is outdated.
    const hasMerged = this.#copyMerger && (await this.#copyMerger.mergeAtStart(before))
    const outlivedMs = before && housekeeping.accountForDowntime(before)
    const forgottenBefore = Math.floor(horizon.forgottenBefore(env.wallMs()))
    const outcome = await recovery.resolveDeferred({ forgottenBefore, outlivedMs })
    await recovery.futureRecords.restoreOrDiscard((record) => this.#mayDiscard(record))
    // Store the merged data before the header says that this copy replaces theirs.
    if (hasMerged) await durable?.drain()
    durable?.markUpToDate()
    if (members.hasSyncedFromAny) table.buildDigestTrees()
    members.hasRecovered = true
    subscriptions.endPreviews((name) => table.find(name) !== undefined)
    housekeeping.recoveryFinished(before, outcome?.isTakenBack !== false)
    if (housekeeping.rightsInheritance.hasPredecessorStopped) void this.#inheritRights()
    this.#watchDepartures(recovery)
    startupQueue.runReadyCalls()
    env.requestFlush()
    if (outcome === undefined) return
    for (const _ of outcome.lost) env.counters.countRefusal('AwayTooLong')
    const { awayMs, isTakenBack, keys, lost } = outcome
    const fields = { awayMs, keys, lost: lost.length, names: lost.slice(0, NAMES_MAX) }
    if (isTakenBack) env.log.info(fields, 'durable keys restored after a long downtime')
    else env.log.warn(fields, STALE_KEYS_REPLACED)
  }

  /**
   * Whether to give up a record from the future instead of waiting for it: a cluster has kept running without it, or
   * its key is no longer durable.
   */
  #mayDiscard({ key, writer }: FutureRecord): boolean {
    const { members, housekeeping, durable } = this.#parts
    if (durable?.isDurable(key) !== true) return true
    const isOutlived =
      this.#copyMerger?.hasSyncedUpToDatePeer === true ||
      housekeeping.msSinceDeparture(writer) !== undefined
    return isOutlived && !members.isClockBehind
  }

  /** Merges the copies of departed members whenever they may have formed a quorum without this node. */
  #watchDepartures(recovery: Recovery): void {
    const { housekeeping, durable } = this.#parts
    const others = this.#copyMerger
    if (others === undefined) return
    const merge = async (): Promise<void> => {
      if (await others.mergeDepartedCopies()) {
        await recovery.futureRecords.restoreOrDiscard((record) => this.#mayDiscard(record))
        await durable?.drain()
        housekeeping.announceRestoredCopies()
      }
      this.#watchDepartures(recovery)
    }
    others.whenQuorumDeparted(() => void merge())
  }

  async #inheritRights(): Promise<void> {
    const { housekeeping, durable } = this.#parts
    await durable?.drain()
    housekeeping.rightsInheritance.isHeaderReplaced = durable?.lastError === undefined
    housekeeping.inheritRights()
  }

  /** Declares that the store's previous process has been terminated. A launcher calls this before the node joins. */
  markPredecessorGone(): void {
    this.#parts.housekeeping.rightsInheritance.wasPredecessorKilled = true
  }

  memberDeparted(uid: string): void {
    this.#copyMerger?.memberDeparted(uid)
  }

  stop(): void {
    this.recovery?.stop()
    this.#copyMerger?.stop()
  }
}

const STALE_KEYS_REPLACED =
  'stale durable keys replaced by the state of the cluster after a long downtime'
const NAMES_MAX = 20
