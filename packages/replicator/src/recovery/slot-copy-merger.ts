import type { UniqueAddress } from '@troupe/cluster'
import { nodeKey } from '@troupe/cluster/spi'
import { decodeCopy, decodeHeader, type Header } from '../durable/durable-record.ts'
import { DamagedCopy, type Slots } from '../durable-store.ts'
import type { Environment } from '../environment.ts'
import type { MemberView } from '../exchange/member-view.ts'
import type { TombstoneHorizon } from '../exchange/tombstone-horizon.ts'
import type { Housekeeping } from '../housekeeping/housekeeping.ts'
import { chooseCopiesToMerge, type ListedCopy } from './copy-choice.ts'
import { Pacer } from './pacer.ts'
import type { Recovery } from './recovery.ts'

/**
 * Merges the copies in the other node slots of a shared store.
 *
 * A confirmed write is in its writer's copy, and in those of its quorum. A node can lack it at two moments: when it
 * starts, and when a whole quorum has departed. At both, it merges each copy whose data no member has sent it. So it
 * does not matter which slot a node inherits, or in which order the nodes stopped.
 */
export class SlotCopyMerger {
  readonly #env: Environment
  readonly #slots: Slots
  readonly #members: MemberView
  readonly #housekeeping: Housekeeping
  readonly #tombstoneHorizon: TombstoneHorizon
  readonly #recovery: Recovery
  readonly #pacer: Pacer
  /** The uids of the processes that had finished their recovery before this node requested their data. */
  #upToDateReplicas: ReadonlySet<string> = new Set()
  /** When each recently departed member was removed, by uid. */
  readonly #departureTimes = new Map<string, number>()
  /** Whether more members have departed recently than remain, so that they alone may have confirmed a write. */
  #mayLackWrites = false
  #onQuorumDeparted: (() => void) | undefined

  constructor(
    env: Environment,
    slots: Slots,
    members: MemberView,
    housekeeping: Housekeeping,
    removals: TombstoneHorizon,
    recovery: Recovery,
  ) {
    this.#env = env
    this.#slots = slots
    this.#members = members
    this.#housekeeping = housekeeping
    this.#tombstoneHorizon = removals
    this.#recovery = recovery
    this.#pacer = new Pacer(env)
  }

  /** Reads the headers before the initial sync. Returns the date of the newest copy, or undefined without one. */
  async readSlotHeaders(): Promise<number | undefined> {
    const copies = [...(await this.#slots.headers()).values()].flatMap(
      (each) => tryDecodeHeader(each) ?? [],
    )
    this.#upToDateReplicas = new Set(
      copies.filter(hadWriterRecovered).map(({ replica }) => replica),
    )
    return copies.length === 0 ? undefined : Math.max(...copies.map(({ aliveAt }) => aliveAt))
  }

  /** Whether this node has the data of a member that had every confirmed write. */
  get hasSyncedUpToDatePeer(): boolean {
    const members = this.#members
    const isSource = (node: UniqueAddress): boolean =>
      this.#upToDateReplicas.has(node.uid) &&
      members.hasSyncedFrom(nodeKey(node)) &&
      !members.hasRefusedDataOf(nodeKey(node))
    return members.hasRecovered || members.peers.some(isSource)
  }

  #hasSyncedFrom(uid: string): boolean {
    const members = this.#members
    return members.peers.some((node) => node.uid === uid && members.hasSyncedFrom(nodeKey(node)))
  }

  /**
   * Merges the copies that a starting node needs after its initial sync, and returns whether there were any. `own` is
   * the header that it has loaded.
   */
  mergeAtStart(own: Header | undefined): Promise<boolean> {
    this.#mayLackWrites = false
    // A member that departed during the sync may have handed its last writes to a peer that had synced already.
    const isRunning = this.hasSyncedUpToDatePeer
    const wasSent = (copy: ListedCopy): boolean =>
      this.#hasSyncedFrom(copy.replica)
        ? this.#upToDateReplicas.has(copy.replica)
        : isHandedOver(copy) && !this.#departureTimes.has(copy.replica)
    return this.#merge(own, (copy) => isRunning && wasSent(copy))
  }

  /** Merges the copies of departed members. The remaining members send their own data. */
  mergeDepartedCopies(): Promise<boolean> {
    this.#mayLackWrites = false
    return this.#merge(
      undefined,
      (copy) => this.#housekeeping.isMember(copy.replica) || isHandedOver(copy),
    )
  }

  memberDeparted(uid: string): void {
    const now = this.#env.now()
    for (const [each, at] of this.#departureTimes)
      if (now - at > this.#env.settings.pruneAfterMs) this.#departureTimes.delete(each)
    this.#departureTimes.set(uid, now)
    const { isSelfVoter: isMember, voterCount: count } = this.#members
    this.#mayLackWrites ||= isMember && this.#departureTimes.size > count
    if (this.#onQuorumDeparted !== undefined) this.whenQuorumDeparted(this.#onQuorumDeparted)
  }

  /** Calls `merge` once, when `mergeDepartedCopies` is due. */
  whenQuorumDeparted(merge: () => void): void {
    this.#onQuorumDeparted = this.#mayLackWrites ? undefined : merge
    if (this.#mayLackWrites) merge()
  }

  stop(): void {
    this.#pacer.stop()
  }

  async #merge(own: Header | undefined, wasSent: (copy: ListedCopy) => boolean): Promise<boolean> {
    const { settings, log } = this.#env
    const askedAt = this.#env.now()
    const copies = [...(await this.#readWithRetry(() => this.#slots.headers()))].flatMap(
      ([slot, bytes]) => {
        const header = tryDecodeHeader(bytes)
        if (header === undefined) log.warn({ slot }, COPY_DAMAGED)
        return header === undefined ? [] : { ...header, slot }
      },
    )
    const wallMs = this.#env.wallMs()
    const { wanted, misdated } = chooseCopiesToMerge(copies, {
      wallMs,
      ownAliveAt: own?.aliveAt,
      forgottenBefore: this.#tombstoneHorizon.forgottenBefore(wallMs),
      tombstoneMs: settings.tombstoneMs,
      pruneAfterMs: settings.pruneAfterMs,
      wasSent,
      // Time spent waiting for the store must not make a copy obsolete.
      outlivedMs: (writer) => this.#housekeeping.msSinceDeparture(writer, askedAt),
    })
    for (const { slot, aliveAt } of misdated) log.warn({ slot, aliveAt }, COPY_MISDATED)
    for (const { copy, outlivedMs } of wanted) {
      try {
        await this.#mergeCopy(copy, outlivedMs)
      } catch (error) {
        log.warn({ slot: copy.slot, err: error }, COPY_DAMAGED)
      }
    }
    return wanted.length > 0
  }

  async #mergeCopy(listed: ListedCopy, outlivedMs: number | undefined): Promise<void> {
    const { slot } = listed
    const { header = listed, records } = decodeCopy(
      await this.#readWithRetry(() => this.#slots.load(slot)),
    )
    const wallMs = this.#env.wallMs()
    // A running member's date says nothing about its tombstones. It reports those in its sync.
    if (!hadWriterRecovered(header) || !this.#housekeeping.isMember(header.replica))
      this.#tombstoneHorizon.raiseForStoredCopy(Math.min(header.aliveAt, wallMs))
    const forgottenBefore = this.#tombstoneHorizon.forgottenBefore(wallMs)
    await this.#recovery.mergeSlotCopy(slot, header, records, { forgottenBefore, outlivedMs })
    this.#housekeeping.adoptMergedHeader(header, outlivedMs)
  }

  /** Retries until the store is back, because a copy that is left out may hold the only confirmed write. */
  #readWithRetry<T>(read: () => Promise<T>): Promise<T> {
    return this.#pacer.retry(read, (error, attempt) => {
      if (error instanceof DamagedCopy) return false
      if (attempt >= QUIET_ATTEMPTS) this.#env.limitedLog.warn({ err: error }, COPIES_AWAITED)
      return true
    })
  }
}

function tryDecodeHeader(bytes: Uint8Array): Header | undefined {
  try {
    return decodeHeader(bytes)
  } catch {
    return undefined
  }
}

/** Whether the copy's process had finished its recovery. Until then, it writes no `notedAt`. */
function hadWriterRecovered({ notedAt }: Header): boolean {
  return notedAt !== undefined
}

/** Whether the copy's process left gracefully, and the remaining members had acknowledged all its writes. */
function isHandedOver(header: Header): boolean {
  return hadWriterRecovered(header) && header.unsent?.length === 0
}

const COPY_DAMAGED =
  'the stored copy in another node slot is damaged; writes that only it holds are missing. Restore or remove that copy'
const COPY_MISDATED =
  'the stored copy in another node slot is left out, because the dates of the copies contradict this clock; writes that only it holds are missing. Check the clocks'
const COPIES_AWAITED =
  'the stored copies in the other node slots cannot be read; retrying. Check the store'
const QUIET_ATTEMPTS = 10
