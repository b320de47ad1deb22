import { hash, randomUUID } from 'node:crypto'
import { existsSync, readdirSync, renameSync, rmSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { checkLmdbFile, LmdbPages } from '@troupe/storage'
import { lmdbLayout } from '@troupe/persistence/lmdb/spi'
import { type Database, open, type RootDatabase } from 'lmdb'
import { FolderRecords } from '../coordination/folder-store.ts'
import { lockFolder } from '../coordination/lock-file.ts'
import { APP, UNFINISHED_IMPORT } from '../coordination/records.ts'
import { syncFolder } from './export-file.ts'
import {
  type Entity,
  type Event,
  type Index,
  type Item,
  type Key,
  quoted,
  type Row,
  type Target,
} from './items.ts'
import { keyFileOf, slotsIn } from './key-files.ts'
import { type Mark, markOf, openGate, STATE_FILE } from './lmdb-folder.ts'
import { RECORDS, refusalOfOwner } from './settings.ts'

const { BASE_VERSION, KEY_LENGTH_MAX, MODE, openTables, pack, rowPrefixOf, VERSION } = lmdbLayout
type Tables = ReturnType<typeof openTables>

/**
 * Imports into a folder, in many commits. Until the import finishes, the app name and the state file's format version
 * hold placeholders, so that programs refuse to open the store. Each commit of data checks that no later import has
 * taken over.
 */
export class FolderTarget implements Target {
  readonly place: string
  readonly #path: string
  readonly #records: FolderRecords
  readonly #importId = randomUUID()
  readonly #slots = new Set<string>()
  #hasIndexes = false
  #appVersion = 0
  #gate: RootDatabase | undefined
  #unlock: (() => void) | undefined
  #batch: (Entity | Event | Row | Index | Key)[] = []
  #weight = 0

  constructor(folder: string) {
    this.place = resolve(folder)
    this.#path = join(this.place, STATE_FILE)
    this.#records = new FolderRecords(folder)
  }

  async check(): Promise<void> {
    const app = await this.#records.read(APP)
    this.#appVersion = app?.version ?? 0
    const { isUnfinished, hasData } = this.#inspect()
    if (isUnfinished || app?.value === UNFINISHED_IMPORT) return
    const coordination = join(this.place, 'coordination')
    const isUsed =
      hasData ||
      slotsIn(this.place).length > 0 ||
      (existsSync(coordination) && readdirSync(coordination).some((name) => !name.includes('.')))
    const refusal = refusalOfOwner(app?.value) ?? (isUsed ? NOT_EMPTY : undefined)
    if (refusal !== undefined) throw new Error(`${refusal}; import into a new folder`)
  }

  refusalOf(item: Item): string | undefined {
    if (item.kind === 'setting' || item.kind === 'index') return undefined
    if (item.kind === 'slot' || item.kind === 'key') {
      const isName =
        /^\P{Cs}+$/u.test(item.slot) && `${keyFileOf(item.slot)}-owner-lock`.length <= 255
      return isName ? undefined : 'its name cannot be part of a file name'
    }
    const room = KEY_LENGTH_MAX - item.id.length
    if (item.id === '' || room < 0)
      return `an id in a folder has 1 to ${KEY_LENGTH_MAX} characters, and this one has ${item.id.length}`
    if (item.kind !== 'entity') return undefined
    const tag = item.tags.find((each) => typeof each === 'string' && each.length > room)
    if (tag === undefined) return undefined
    return `in a folder, its id and the tag ${quoted(tag)} may have ${KEY_LENGTH_MAX} characters together`
  }

  async begin(): Promise<void> {
    await this.#records.open()
    this.#unlock = await lockFolder(this.place, 'launcher').catch((cause: unknown) => {
      throw new Error(IN_USE, { cause })
    })
    await this.check()
    const isRepeat = this.#appVersion > 0 || this.#inspect().isUnfinished
    if (!(await this.#records.swap(APP, this.#appVersion++, UNFINISHED_IMPORT)))
      throw new Error(IN_USE)
    this.#gate = openGate(this.place)
    this.#gate.transactionSync(() => checkLmdbFile(this.#path))
    const isTaken = await this.#commit((root, meta) => {
      if (!isRepeat && this.#inspect().hasData) return true
      const { identity = randomUUID() } = meta.get('format') ?? {}
      meta.putSync('format', { version: UNFINISHED_IMPORT, identity, importId: this.#importId })
      const { raw: _, root: __, ...tables } = openTables(root)
      for (const table of Object.values(tables)) table.clearSync()
      for (const name of readdirSync(this.place))
        if (/^keys-.+\.mdb(-lock)?$/.test(name)) rmSync(join(this.place, name))
      for (const name of RECORDS) if (name !== APP) this.#remove(name)
      return false
    })
    if (!isTaken) return
    this.#remove(APP)
    throw new Error(IN_USE)
  }

  async write(items: readonly (Entity | Event | Row | Index | Key)[]): Promise<void> {
    for (const item of items) {
      this.#weight += weightOf(item, this.#batch.at(-1))
      this.#batch.push(item)
      this.#hasIndexes ||= item.kind === 'index' || 'indexes' in item
      if (this.#weight >= BATCH_WEIGHT) await this.#flush()
    }
  }

  async finish(records: ReadonlyMap<string, string>): Promise<void> {
    await this.#flush()
    for (const [name, value] of records) if (name !== APP) await this.#swap(name, 0, value)
    await this.#ownCommit((root, meta) => {
      const identity = meta.get('format')?.identity as string
      meta.putSync('format', { version: BASE_VERSION, identity })
      if (!this.#hasIndexes) return
      // Indexes count as current only if the `commit` mark names the file's latest commit. Also upgrade the format now,
      // or the first node's upgrade would add a commit and invalidate the indexes.
      meta.putSync('extended-format', { version: VERSION })
      openTables(root).marks.putSync('commit', root.getWriteTxnId())
    })
    syncFolder(this.place)
    const app = records.get(APP)
    await this.#swap(APP, this.#appVersion, app ?? UNFINISHED_IMPORT)
    if (app === undefined) this.#remove(APP)
  }

  async close(): Promise<void> {
    await this.#gate?.close()
    this.#unlock?.()
  }

  #inspect(): { isUnfinished: boolean; hasData: boolean } {
    if (!existsSync(this.#path)) return { isUnfinished: false, hasData: false }
    const pages = new LmdbPages(this.#path)
    try {
      return pages.readLatest((main) => {
        const tables = pages.tables(main)
        return {
          isUnfinished: markOf(pages, tables).importId !== undefined,
          hasData: [...tables].some(([name, { entries }]) => name !== 'meta' && entries > 0),
        }
      })
    } finally {
      pages.close()
    }
  }

  async #flush(): Promise<void> {
    const batch = this.#batch
    this.#batch = []
    this.#weight = 0
    await this.#ownCommit((root, _, opened) => {
      const tables = openTables(root)
      const keys = new Map<string, Key[]>()
      let owner = { id: '', prefix: rowPrefixOf('') }
      for (const item of batch) {
        if (item.kind === 'entity') putEntity(tables, item)
        else if (item.kind === 'event') tables.events.putSync([item.id, item.revision], pack(item))
        else if (item.kind === 'index')
          tables.rounds.putSync(item.name, { index: item.name, round: 'import', isComplete: true })
        else if (item.kind === 'row') {
          if (item.id !== owner.id) owner = { id: item.id, prefix: rowPrefixOf(item.id) }
          tables.rows.putSync(Buffer.concat([owner.prefix, Buffer.from(item.key)]), item.bytes)
        } else if (keys.get(item.slot)?.push(item) === undefined) keys.set(item.slot, [item])
      }
      for (const [slot, records] of keys) {
        const path = join(this.place, keyFileOf(slot))
        if (!this.#slots.has(slot) && existsSync(path))
          throw new Error(`this file system cannot tell the node slot ${quoted(slot)} from another`)
        this.#slots.add(slot)
        const file = open<Buffer, number>({ path, ...MODE, encoding: 'binary' })
        opened.push(file)
        file.transactionSync(() => {
          for (const { number, bytes } of records) file.putSync(number, bytes)
        })
      }
    })
  }

  #ownCommit(change: Change<void>): Promise<void> {
    return this.#commit((root, meta, opened) => {
      if (meta.get('format')?.importId !== this.#importId) throw new Error(TAKEN_OVER)
      change(root, meta, opened)
    })
  }

  /** Reopens the files for each commit, to free their memory-mapped pages. */
  async #commit<T>(change: Change<T>): Promise<T> {
    const opened: RootDatabase[] = []
    try {
      return (this.#gate as RootDatabase).transactionSync(() => {
        // Size the memory map in advance, because growing it maps the file twice.
        const mapSize =
          (statSync(this.#path, { throwIfNoEntry: false })?.size ?? 0) + 2 * BATCH_WEIGHT
        const root = open({ path: this.#path, ...MODE, mapSize })
        opened.push(root)
        const meta = root.openDB<Mark, string>({ name: 'meta', encoding: 'json' })
        return root.transactionSync(() => change(root, meta, opened))
      })
    } finally {
      for (const file of opened) await file.close()
    }
  }

  async #swap(name: string, version: number, value: string): Promise<void> {
    if (!(await this.#records.swap(name, version, value))) throw new Error(TAKEN_OVER)
  }

  #remove(name: string): void {
    const record = join(this.place, 'coordination', name)
    if (!existsSync(record)) return
    const removed = `${record}.${randomUUID()}`
    renameSync(record, removed)
    rmSync(removed, { recursive: true })
    syncFolder(join(this.place, 'coordination'))
  }
}

/** A change within one transaction. The files that it adds to `opened` are closed after the commit. */
type Change<T> = (root: RootDatabase, meta: Database<Mark, string>, opened: RootDatabase[]) => T

function putEntity(tables: Tables, entity: Entity): void {
  const { id, revision, tags, dueAt, expiresAt, bytes, version = 1, stateRevision = 0 } = entity
  const isKept = entity.deleted !== true
  const { indexes } = entity
  const head = { revision, epoch: 0, tags: tags as string[], isKept }
  put(tables.heads, id, indexes === undefined ? head : { ...head, isIndexed: true })
  if (indexes !== undefined) put(tables.indexed, id, indexes)
  for (const { index, key } of indexes ?? []) {
    if (key === undefined) continue
    const start = Buffer.from(hash('sha256', index) + key, 'hex')
    tables.entries.putSync(Buffer.concat([start, Buffer.from(id)]), id)
  }
  if (bytes !== undefined) put(tables.states, id, pack({ bytes, version, revision: stateRevision }))
  for (const tag of tags) tables.tags.putSync([tag as string, id], true)
  if (dueAt !== undefined) {
    tables.dueTimes.putSync(id, dueAt)
    tables.due.putSync([dueAt, id], true)
  }
  if (expiresAt !== undefined) {
    tables.extras.putSync(id, [0, expiresAt])
    tables.expiring.putSync([expiresAt, id], true)
  }
}

/** Tries a fast append, since exports are mostly sorted by id, and otherwise inserts. */
function put<V>(table: Database<V, string>, id: string, value: V): void {
  const isAppended = table.putSync(id, value, APPEND) as unknown
  if (isAppended !== true) table.putSync(id, value)
}

/** Estimates the memory needed to commit an item. Each out-of-order insert into a table changes several pages. */
function weightOf(item: Item, previous: Item | undefined): number {
  let places = 0
  if (item.kind === 'entity') {
    const known = previous?.kind === 'entity' ? previous.tags : []
    places = item.tags.filter((tag, i) => tag !== known[i]).length
    places += item.indexes?.length ?? 0
    places += Number(item.dueAt !== undefined) + Number(item.expiresAt !== undefined)
  } else if (item.kind === 'row' && (previous?.kind !== 'row' || previous.id !== item.id))
    places = 2
  return 1_024 + 4 * (item.bytes?.length ?? 0) + places * 20_480
}

const BATCH_WEIGHT = 32 * 1_024 * 1_024
const APPEND = { append: true }
const NOT_EMPTY = 'it is in use or not empty'
const IN_USE = 'it is in use by a node or by another import; stop that, or import into a new folder'
const TAKEN_OVER = 'another import has taken over the folder; wait for that one'
