import type { Arbiter } from '@troupe/cluster'
import { nodeOfKey } from '@troupe/cluster/spi'
import { Pacer } from '../recovery/pacer.ts'
import { type Entry, isRefusal } from '../table/replica-table.ts'
import {
  decodeChanges,
  decodeEvictedRecord,
  encodeEvictedRecord,
  type EvictedChange,
  type EvictedPage,
} from '../wire/evicted-record.ts'
import type { ChangeReceiver } from './change-receiver.ts'
import type { Parts } from './parts.ts'

/**
 * Merges the changes that evicted nodes have left in the store (see `EvictedSender`), and removes them there.
 *
 * Every member does so while it awaits a handover, and once after its start. A page of a node that is no longer awaited
 * is discarded: the members may have forgotten deletions and ids since, so it could undo the one, or count twice.
 */
export class EvictedCollector {
  readonly #parts: Parts
  readonly #receiver: ChangeReceiver
  readonly #record: Arbiter
  readonly #pacer: Pacer
  /** When this node first found a page of each node that it does not await. */
  readonly #unawaitedSince = new Map<string, number>()
  #isRunning = false
  #wasRecordEmpty = false
  #foundPagesAt = -Infinity

  constructor(parts: Parts, receiver: ChangeReceiver, record: Arbiter) {
    this.#parts = parts
    this.#receiver = receiver
    this.#record = record
    this.#pacer = new Pacer(parts.env)
  }

  /** Reads the record, if it can hold anything. */
  tick(): void {
    const { env, members, housekeeping } = this.#parts
    if (this.#isRunning || !members.isSynced || env.hasLeft()) return
    if (this.#wasRecordEmpty && housekeeping.awaitedHandovers.isEmpty) return
    this.#isRunning = true
    // The next tick repeats a failed attempt, and the arbiter reports an unavailable store.
    void this.#run()
      .catch(() => {})
      .then(() => (this.#isRunning = false))
  }

  stop(): void {
    this.#pacer.stop()
  }

  /** Collects without waiting for ticks while pages keep coming, because their sender has little time. */
  async #run(): Promise<void> {
    const { env, members, housekeeping } = this.#parts
    const addresses = [env.self, ...members.peers].map(({ address }) => address)
    const overdue = housekeeping.awaitedHandovers.overdue(
      env.now() - env.settings.pruneAfterMs,
      addresses,
    )
    for (await this.#collect(); env.now() - this.#foundPagesAt < NEXT_PAGE_MS;) {
      await this.#pacer.pause(POLL_MS)
      if (env.hasLeft()) return
      await this.#collect()
    }
    this.#unawaitedSince.clear()
    for (const node of overdue) housekeeping.awaitedHandovers.remove(node)
  }

  async #collect(): Promise<void> {
    const { env, members, housekeeping } = this.#parts
    const { version = 0, value } = (await this.#record.read()) ?? {}
    const pages = decodeEvictedRecord(value)
    this.#wasRecordEmpty = pages.length === 0
    if (this.#wasRecordEmpty) return
    const awaited = pages.filter(
      ({ node }) =>
        housekeeping.awaitedHandovers.has(node) || members.addressOf(node) !== undefined,
    )
    const late = pages.filter((page) => !awaited.includes(page) && this.#isLate(page))
    const merged = new Map<Entry, number>()
    for (const page of awaited) await this.#mergePage(page, merged)
    await this.#awaitAcks(merged)
    this.#foundPagesAt = env.now()
    const rest = pages.filter((page) => !awaited.includes(page) && !late.includes(page))
    // A node that has left passes on nothing that it has merged since.
    if (rest.length === pages.length || env.hasLeft()) return
    if (!(await this.#record.swap(version, encodeEvictedRecord(rest)))) return
    for (const { node } of late) {
      const count = env.counters.countRefusal('HandedOverLate')
      env.limitedLog.warn(
        { node: nodeOfKey(node).address, count },
        'the last replicated writes of an evicted node were discarded, because they came after pruneAfterMs, or no member remembers that node',
      )
    }
  }

  /** Whether a page that this node does not await has stayed so long that no other member awaits it either. */
  #isLate({ node }: EvictedPage): boolean {
    const now = this.#parts.env.now()
    return now - this.#unawaitedSince.getOrInsert(node, now) >= UNAWAITED_MS
  }

  /** Merges a page, and adds to `merged` each entry that it changed, with its new change number. */
  async #mergePage({ node, changes }: EvictedPage, merged: Map<Entry, number>): Promise<void> {
    const { env, table, dissemination, housekeeping } = this.#parts
    const refuse = (reason: string, key?: string): void =>
      env.limitedLog.warn(
        { from: nodeOfKey(node).address, key, reason },
        'replicated changes refused',
      )
    let decoded: readonly EvictedChange[]
    try {
      decoded = decodeChanges(changes)
    } catch {
      env.counters.countRefusal('Undecodable')
      return refuse('Undecodable')
    }
    await this.#pacer.forEachYielding(decoded, (change) => {
      const { name } = change
      const from = table.find(name)?.changes ?? 0
      if (change.type === 'Deletion') table.delete(name, env.now(), change.deletedAt)
      else if (from > 0 || change.mayCreate) {
        const outcome = this.#receiver.merge(name, change)
        if (isRefusal(outcome)) refuse(outcome, name)
      } else env.counters.countRefusal('HandedOverLate')
      const entry = table.find(name)
      if (entry === undefined || entry.changes === from) return
      // The writer has gone, so this node spreads the change as its own.
      housekeeping.entryWritten(entry)
      dissemination.queueLocalWrite(entry, from)
      env.requestFlush()
      merged.set(entry, entry.changes)
    })
  }

  /** Waits for at most `ACKS_MS` until the peers have the merged changes, so that those survive a crash of this node. */
  async #awaitAcks(merged: Map<Entry, number>): Promise<void> {
    const { env, dissemination } = this.#parts
    const isMissing = (node: string, name: string, upTo: number): boolean =>
      dissemination.peer(node)?.isNeighbour === true &&
      !dissemination.hasAcknowledged(node, name, upTo)
    const deadline = env.now() + ACKS_MS
    for (const [{ name }, upTo] of merged)
      for (const node of dissemination.peerKeys)
        while (isMissing(node, name, upTo) && env.now() < deadline)
          await this.#pacer.pause(ACK_POLL_MS)
  }
}

const POLL_MS = 100
/** How long after a page the next one is expected. */
const NEXT_PAGE_MS = 2_000
/** Longer than the members that await a page need to take it. */
const UNAWAITED_MS = 5_000
const ACKS_MS = 2_000
const ACK_POLL_MS = 10
