/** The store of `app-data.ts`. It can be slow or fail, and is compared with the model after every write. */
import assert from 'node:assert/strict'
import {
  memoryStore,
  type MissingPage,
  type PersistenceStore,
  type Row,
  type Write,
} from 'troupe/persistence'
import { withMethods } from '../../packages/troupe/src/store/open-store.ts'
import { decodeRecord } from '../../packages/troupe/src/record/record.ts'
import type { History } from './app-data-history.ts'
import {
  type BoxState,
  COLLECTIONS,
  compareTuples,
  type IndexName,
  selected,
  STREAMS,
} from './app-data-model.ts'
import { hasHeadRow, HEAD_KEY } from './app-data-steps.ts'
import { BOXES, QUIET_BOXES } from './app-data-workload.ts'

const INDEX_NAMES = ['byColor', 'bySize'] as const
const ALL = { from: '', to: '\u{10FFFF}', limit: 1e9, bytesMax: 1e12 }

export class CheckedStore {
  readonly #store = memoryStore()
  readonly #history: History
  readonly #fail: (error: unknown) => void
  /** By box: the rows that are hidden, and have yet to be erased. */
  readonly #garbage = new Map<string, readonly string[]>()
  readonly #complete = new Set<IndexName>()
  /** Precedes and follows each read and write, so that they overtake each other. */
  delay: (() => Promise<void>) | undefined
  /** Precedes each write, so that reads overtake it. */
  writeDelay: (() => Promise<void>) | undefined
  /** By id: the next write fails without being applied, and is passed to this function. */
  readonly #failing = new Map<string, (write: Write) => void>()
  readonly #afterLoad = new Map<string, () => Promise<void>>()
  #hasFailedVisit = false

  constructor(history: History, fail: (error: unknown) => void) {
    this.#history = history
    this.#fail = fail
  }

  get forNodes(): PersistenceStore {
    const store = this.#store
    const [rows, indexes] = [store.rows!, store.stateIndexes!]
    return withMethods(store, {
      load: async (id, ...rest) => {
        const loaded = await store.load(id, ...rest)
        await take(this.#afterLoad, id)?.()
        return loaded
      },
      write: (write) => this.#slow(() => this.#receive(write)),
      peek: (id) => this.#slow(() => store.peek!(id)),
      rows: {
        get: (id, keys) => this.#slow(() => rows.get(id, keys)),
        range: (id, range) => this.#slow(() => rows.range(id, range)),
        expiring: (query) => rows.expiring(query),
      },
      stateIndexes: {
        find: (range) => this.#slow(() => indexes.find(range)),
        rounds: () => indexes.rounds(),
        begin: (index) => this.#slow(() => indexes.begin(index)),
        missing: (...args) =>
          this.#slow(() => indexes.missing(...args).then((page) => this.#failVisit(page))),
        finish: (...args) => this.#slow(() => indexes.finish(...args)),
      },
    })
  }

  /** Fails the next write of a box. Resolves with a function that lets it reach the store after all, once. */
  async holdWrite(box: string): Promise<() => Promise<void>> {
    const write = await new Promise<Write>((resolve) => this.#failing.set(`box|${box}`, resolve))
    let landed: Promise<void> | undefined
    return () =>
      (landed ??= this.#write(write).then(({ type }) => this.#history.count(`late write ${type}`)))
  }

  /** Runs `act` after the next load of a box has read the store, and before its reply. */
  afterLoad(box: string, act: () => Promise<void>): void {
    this.#afterLoad.set(`box|${box}`, act)
  }

  /** Rows of deleted entities and trimmed entries. */
  get garbage(): readonly string[] {
    return [...this.#garbage].flatMap(([box, keys]) => keys.map((key) => `${box}: ${key}`))
  }

  /** Describes something that is still stored for a box. */
  async left(): Promise<string | undefined> {
    for (const box of BOXES) {
      const [row] = await this.#store.rows!.range(`box|${box}`, ALL)
      if (row !== undefined) return `deleted box ${box} still has the row ${row.key}`
      const { revision, state } = await this.#store.peek!(`box|${box}`)
      if (revision > 0) return `deleted box ${box} still has a record: ${String(state?.bytes)}`
    }
    return undefined
  }

  async #slow<T>(act: () => Promise<T>): Promise<T> {
    await this.delay?.()
    const result = await act()
    await this.delay?.()
    return result
  }

  /** Once, fails the write that a fill is about to ask for, of a box that no call is likely to write. */
  #failVisit(page: MissingPage): MissingPage {
    const id = page.ids.find((each) => QUIET_BOXES.some((box) => each === `box|${box}`))
    if (id === undefined || this.#hasFailedVisit) return page
    this.#hasFailedVisit = true
    this.#failing.set(id, () => this.#history.count('write failed during a fill'))
    return page
  }

  async #receive(write: Write): ReturnType<PersistenceStore['write']> {
    if (this.writeDelay !== undefined) await this.writeDelay()
    const onFailure = take(this.#failing, write.id)
    if (onFailure === undefined) return await this.#write(write)
    onFailure(write)
    throw new Error('store failure injected by the test')
  }

  async #write(write: Write): ReturnType<PersistenceStore['write']> {
    const store = this.#store
    const { id } = write
    // A store in memory acts at once, so no other write comes between these.
    const [outcome, { state }, rows, ...hits] = await Promise.all([
      store.write(write),
      store.peek!(id),
      store.rows!.range(id, ALL),
      ...INDEX_NAMES.map((name) =>
        store.stateIndexes!.find({ ...ALL, index: `box|${name}@1`, to: 'ff', reverse: false }),
      ),
    ])
    if (!id.startsWith('box|')) return outcome
    if (outcome.type !== 'Written' && write.rows) this.#history.count(`rows ${outcome.type}`)
    try {
      this.#check(id.slice('box|'.length), state ? decodeRecord(state, id) : {}, rows)
      for (const [i, name] of INDEX_NAMES.entries())
        this.#checkIndex(
          name,
          hits[i]?.map((hit) => hit.id),
        )
    } catch (error) {
      this.#fail(error)
    }
    return outcome
  }

  /** `ids` is undefined while the store refuses to serve the index. */
  #checkIndex(index: IndexName, ids: readonly string[] | undefined): void {
    if (ids === undefined) {
      if (this.#complete.delete(index)) this.#history.count('index became incomplete')
      return
    }
    this.#complete.add(index)
    const entries = BOXES.flatMap((box) => {
      const state = this.#history.versionsOf(box).at(-1)?.contents.state
      const tuple = selected({ index, prefix: [] }, state)
      return tuple ? [{ id: `box|${box}`, tuple }] : []
    })
    entries.sort((a, b) => compareTuples([...a.tuple, a.id], [...b.tuple, b.id]))
    const expected = entries.map(({ id }) => id).join()
    assert.ok(ids.join() === expected, `index ${index} lists ${ids.join()} in place of ${expected}`)
  }

  /** Reads the layout as the SQL views do. */
  #check(box: string, record: ReturnType<typeof decodeRecord>, rows: readonly Row[]): void {
    const { era, streams = [] } = record.data ?? {}
    const trimmed = new Map(streams.map(([name, , upTo]) => [name, upTo]))
    const visible = new Map<string, string>()
    const garbage: string[] = []
    for (const { key, bytes } of rows) {
      const [, itsEra, path, kind, name, rest] = /^d\/([^/]+)\/((.)\/(\w+)\/(.*))$/s.exec(key) ?? []
      if (path === undefined) continue
      const isTrimmed = kind === 's' && Number(rest) <= (trimmed.get(name!) ?? 0)
      if (itsEra !== era || isTrimmed) garbage.push(key)
      else visible.set(kind === 's' ? `s/${name}/${Number(rest)}` : path, startOf(bytes))
    }
    if (garbage.length < (this.#garbage.get(box)?.length ?? 0))
      this.#history.count(era === undefined ? 'erased' : 'erased beside live rows')
    this.#garbage.set(box, garbage)

    const state = record.state === undefined ? undefined : (JSON.parse(record.state) as BoxState)
    const head = hasHeadRow(box) ? visible.get(`c/item/${HEAD_KEY}`) : state?.head
    this.#history.stored(box, Number(head ?? 0))
    const contents = this.#history.versionsOf(box).at(-1)?.contents
    assert.deepEqual(state, contents?.state, `the stored state of box ${box} is wrong`)
    const expected = new Map<string, string>()
    for (const name of COLLECTIONS)
      for (const [key, value] of contents?.collections[name] ?? [])
        expected.set(`c/${name}/${key}`, value)
    for (const name of STREAMS) {
      const { entries = [], trimmed: from = 0 } = contents?.streams[name] ?? {}
      for (let i = from; i < entries.length; i++) expected.set(`s/${name}/${i + 1}`, entries[i]!)
      const last = streams.find((each) => each[0] === name)?.[3] ?? 0
      assert.equal(last, entries.length, `the stored end of stream ${name} of box ${box} is wrong`)
    }
    for (const path of new Set([...visible.keys(), ...expected.keys()])) {
      const [found, value] = [visible.get(path), expected.get(path)?.slice(0, TAG_LENGTH)]
      if (found !== value)
        assert.fail(`the store has ${found} in place of ${value} at ${path} of box ${box}`)
    }
  }
}

function take<T>(map: Map<string, T>, id: string): T | undefined {
  const value = map.get(id)
  map.delete(id)
  return value
}

/** Enough of a value to tell it from all others. */
const TAG_LENGTH = 16

/** The start of the string in a row. */
function startOf(bytes: Uint8Array): string {
  const text = String.fromCodePoint(...bytes.subarray(0, 48))
  return text.split('"')[1]!.slice(0, TAG_LENGTH)
}
