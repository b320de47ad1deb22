import { existsSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { explainLmdbPidClash, lmdbCheckSteps, LmdbPages, type LmdbTree } from '@troupe/storage'
import type { IndexEntry, IndexRound } from '@troupe/persistence'
import { lmdbLayout } from '@troupe/persistence/lmdb/spi'
import { open, type RootDatabase, type Transaction } from 'lmdb'
import { FolderRecords } from '../coordination/folder-store.ts'
import { type Item, type Key, quoted, type Source } from './items.ts'
import { KeyReader, slotsIn } from './key-files.ts'
import { markOf, openGate, STATE_FILE } from './lmdb-folder.ts'
import { RECORDS, settingItems, slotItems } from './settings.ts'

const { encodedKey, rowPrefixOf, textOfKey, unpack, MODE } = lmdbLayout

/** Reads a store folder, even while nodes use it. */
export class FolderSource implements Source {
  readonly place: string
  readonly #slots = new Map<string, KeyReader>()
  #gate: RootDatabase | undefined
  #snapshot: Snapshot | undefined
  #root: RootDatabase | undefined
  #reader: Transaction | undefined
  #pages: LmdbPages | undefined

  constructor(folder: string) {
    this.place = resolve(folder)
  }

  /**
   * Emits a consistent snapshot. Durable keys (stored replicated data) have their own files, but must be from the same
   * moment as the entities. So the keys' last changes are read under the gate lock (see `openGate`), which blocks
   * entity commits.
   */
  async read(emit: (item: Item) => void, expect: (items: number) => void): Promise<void> {
    const path = join(this.place, STATE_FILE)
    const records = await this.#records()
    const settings = settingItems(records)
    const hasState = existsSync(path) && statSync(path).size > 0
    if (!hasState && slotsIn(this.place).length === 0)
      throw new Error(`there is no ${STATE_FILE} in it; check --store`)
    let count = 0
    const emitAll = async (items: Iterable<Item>): Promise<void> => {
      let work = 0
      for (const item of items) {
        emit(item)
        count++
        // Yield after each MiB, so that signals are handled.
        if ((work += 256 + (item.bytes?.length ?? 0)) < 2 ** 20) continue
        work = 0
        await setImmediate()
      }
    }
    await emitAll(settings)
    // Read the durable keys, then the changes made during that read, so that little remains to be read under the gate
    // lock.
    for (let round = 0; round < 2; round++) await emitAll(this.#newKeys())
    if (hasState) {
      const gate = (this.#gate = openGate(this.place))
      // If a node in another container has the same pid, the first read blocks for 10 s and then fails. Do that read
      // before taking the gate lock, so that the node can commit meanwhile.
      explainLmdbPidClash(() => gate.useReadTransaction()).done()
      const last = gate.transactionSync(() => {
        this.#snapshot = this.#pin(path)
        return [...this.#newKeys()]
      })
      await emitAll(last)
    }
    const slots = [...this.#slots].filter(([, { hasRecords }]) => hasRecords).map(([slot]) => slot)
    await emitAll(slotItems(slots, records))
    const snapshot = this.#snapshot
    if (snapshot === undefined) return
    for (const name of ['heads', 'rows', 'events']) count += snapshot.tables.get(name)?.entries ?? 0
    expect(count)
    await emitAll(entitiesOf(snapshot))
    await emitAll(indexesOf(snapshot))
    await emitAll(eventsOf(snapshot))
  }

  async close(): Promise<void> {
    this.#reader?.done()
    await this.#root?.close()
    await this.#gate?.close()
    this.#pages?.close()
    for (const { pages } of this.#slots.values()) pages.close()
  }

  async #records(): Promise<ReadonlyMap<string, string>> {
    const records = new Map<string, string>()
    for (const name of RECORDS) {
      const record = await new FolderRecords(this.place).read(name)
      if (record !== undefined) records.set(name, record.value)
    }
    return records
  }

  *#newKeys(): Generator<Key> {
    for (const slot of slotsIn(this.place)) {
      const reader = this.#slots.get(slot) ?? new KeyReader(this.place, slot)
      this.#slots.set(slot, reader)
      yield* reader.news()
    }
  }

  /** Pins the latest commit's pages with a read transaction. Call under the gate lock. */
  #pin(path: string): Snapshot {
    const check = lmdbCheckSteps(path)
    check.next()
    check.return()
    const root = (this.#root = explainLmdbPidClash(() => open({ path, ...MODE, readOnly: true })))
    this.#reader = root.useReadTransaction()
    const pages = (this.#pages = new LmdbPages(path))
    const tables = pages.tables(pages.latestTree())
    if (markOf(pages, tables).importId !== undefined)
      throw new Error('an import into it has not finished; run troupe import again')
    const { decoder } = root as unknown as { decoder: { decode(bytes: Buffer): unknown } }
    const { lastTxnId: commit } = root.getStats() as { readonly lastTxnId: number }
    return { pages, tables, commit, decode: (bytes) => bytes && decoder.decode(bytes) }
  }
}

interface Head {
  readonly revision: number
  readonly tags: readonly string[]
  readonly isKept?: boolean
  readonly isIndexed?: true
}

interface Snapshot {
  readonly pages: LmdbPages
  readonly tables: ReadonlyMap<string, LmdbTree>
  /** The id of the snapshot's LMDB transaction. */
  readonly commit: number
  readonly decode: (bytes: Buffer | undefined) => unknown
}

/** Yields each entity, followed by its rows. The tables that are keyed by id are read side by side. */
function* entitiesOf({ pages, tables, decode }: Snapshot): Generator<Item> {
  const [heads, states, dueTimes, extras] = [
    pages.cursor(tables.get('heads')),
    pages.cursor(tables.get('states')),
    pages.cursor(tables.get('due-times')),
    pages.cursor(tables.get('extras')),
  ]
  const indexed = pages.cursor(tables.get('indexed'))
  const rows = tables.get('rows')
  let rowsLeft = rows?.entries ?? 0
  // A row's key starts with a hash of its entity's id. Note which 23-bit prefixes occur, to skip the row lookup for
  // most entities without rows.
  const prefixes = new Uint8Array(2 ** 23)
  for (const cursor = pages.cursor(rows); cursor.key; cursor.next())
    prefixes[cursor.key.readUInt32BE() >>> 9] = 1
  for (let key; (key = heads.key); heads.next()) {
    const head = decode(heads.value()) as Head
    const indexes = decode(indexed.takeIfAt(key)) as IndexEntry[] | undefined
    const packed = states.takeIfAt(key)
    const dueAt = decode(dueTimes.takeIfAt(key)) as number | null | undefined
    const extra = decode(extras.takeIfAt(key)) as [unknown, expiresAt: number | null] | undefined
    // A record at revision 0 holds only fencing information, so skip it.
    if (head.revision === 0) continue
    const id = idOf(key)
    const state = packed && unpack(packed)
    yield {
      kind: 'entity',
      id,
      revision: head.revision,
      tags: head.tags,
      indexes: head.isIndexed === true ? indexes : undefined,
      deleted: head.isKept === true ? undefined : true,
      dueAt: dueAt ?? undefined,
      expiresAt: extra?.[1] ?? undefined,
      version: state?.version,
      stateRevision: state?.revision,
      bytes: state?.bytes as Buffer | undefined,
    }
    if (rowsLeft === 0) continue
    const prefix = rowPrefixOf(id)
    if (prefixes[prefix.readUInt32BE() >>> 9] === 0) continue
    const cursor = pages.cursor(rows, prefix)
    for (; cursor.key && prefix.compare(cursor.key, 0, prefix.length) === 0; cursor.next()) {
      rowsLeft--
      yield {
        kind: 'row',
        id,
        key: cursor.key.toString('utf8', prefix.length),
        bytes: cursor.value(),
      }
    }
  }
  if (rowsLeft !== 0 || [states, dueTimes, extras, indexed].some(({ key }) => key !== undefined))
    throw new Error(
      `${STATE_FILE} has rows or states that belong to no entity; restore it from a backup`,
    )
}

/**
 * Yields the fully built indexes. Yields none if they may be stale, because the last commit came from code that ignores
 * indexes, such as release 0.2.0.
 */
function* indexesOf({ pages, tables, commit, decode }: Snapshot): Generator<Item> {
  if (decode(pages.cursor(tables.get('index-marks')).takeIfAt(encodedKey('commit'))) !== commit)
    return
  for (const cursor = pages.cursor(tables.get('index-rounds')); cursor.key; cursor.next()) {
    const { index: name, isComplete } = decode(cursor.value()) as IndexRound
    if (isComplete) yield { kind: 'index', name }
  }
}

function* eventsOf({ pages, tables }: Snapshot): Generator<Item> {
  const revisionBytes = encodedKey(['a', 1]).length - 1
  for (const cursor = pages.cursor(tables.get('events')); cursor.key; cursor.next()) {
    const { revision, version, bytes } = unpack(cursor.value())
    const id = idOf(cursor.key.subarray(0, -revisionBytes))
    yield { kind: 'event', id, revision, version, bytes: bytes as Buffer }
  }
}

function idOf(key: Buffer): string {
  const plain = key.toString('latin1')
  if (/^[ -~]+$/.test(plain)) return plain
  const id = textOfKey(Buffer.from(key))
  if (encodedKey(id).equals(key)) return id
  throw new Error(`the id ${quoted(id)} is damaged; restore ${STATE_FILE} from a backup`)
}
