import { closeSync, fstatSync, openSync, readSync } from 'node:fs'
import { endianness } from 'node:os'
import { isNewLmdbFile } from './lmdb-check.ts'
import * as lmdb from './lmdb-layout.ts'

/**
 * Reads an LMDB file (data version 2) with plain reads, and takes no lock. The `lmdb` package does not suit an
 * export: it maps the file, so that the process grows by all that it reads, and opening a file while a node
 * commits to it can undo that commit.
 *
 * Later commits reuse pages. The caller either holds a read transaction, or uses `readLatest`.
 */
export class LmdbPages {
  readonly #path: string
  readonly #fileDescriptor: number
  readonly #branchPageCache = new Map<number, Buffer>()
  #pageBytes = 0

  constructor(path: string) {
    if (endianness() !== 'LE' || !process.arch.endsWith('64'))
      throw new Error('a folder can be read only on a 64-bit little-endian machine')
    this.#path = path
    this.#fileDescriptor = openSync(path, 'r')
  }

  /** Returns the main tree of the latest flushed commit. A power cut may have lost the pages of a later one. */
  latestTree(): lmdb.LmdbTree {
    return latestMainTree(this.#readHeaders())
  }

  /** Repeats `read` until no commit has happened during it, which proves that its pages were not reused. */
  readLatest<T>(read: (main: lmdb.LmdbTree) => T): T {
    for (const deadline = performance.now() + RETRY_MS; performance.now() < deadline;) {
      const before = this.#readHeaders()
      const isUnchanged = (): boolean => this.#readHeaders().equals(before)
      this.#branchPageCache.clear()
      try {
        const result = read(latestMainTree(before))
        if (isUnchanged()) return result
      } catch (error) {
        if (isUnchanged()) throw error
      }
    }
    const message = `${this.#path} changes too fast to be read; try again under less load`
    throw Object.assign(new Error(message), { code: 'EBUSY' })
  }

  /** Returns the named trees in `main`. */
  tables(main: lmdb.LmdbTree): ReadonlyMap<string, lmdb.LmdbTree> {
    const tables = new Map<string, lmdb.LmdbTree>()
    for (const cursor = this.cursor(main); cursor.key !== undefined; cursor.next()) {
      const value = cursor.value()
      if (value.length !== lmdb.TREE_BYTES) throw new Error(`${this.#path} does not hold entities`)
      tables.set(cursor.key.toString().replace(/\0$/, ''), lmdb.treeAt(value, 0))
    }
    return tables
  }

  /** Opens a cursor at the first key >= `from`, in byte order. */
  cursor(tree: lmdb.LmdbTree | undefined, from?: Buffer): Cursor {
    return new Cursor(this, tree?.root ?? -1, from)
  }

  page(number: number): Buffer {
    const known = this.#branchPageCache.get(number)
    if (known !== undefined) return known
    const page = this.#read(number * this.#pageBytes, this.#pageBytes)
    if (!lmdb.isTreePage(page, number)) throw this.damagedError()
    if (!lmdb.isLeafPage(page)) {
      if (this.#branchPageCache.size === BRANCHES_MAX) this.#branchPageCache.clear()
      this.#branchPageCache.set(number, page)
    }
    return page
  }

  /** Reads a large value from its overflow pages. */
  readOverflowValue(number: number, length: number): Buffer {
    const position = number * this.#pageBytes + lmdb.PAGE_HEAD_BYTES
    if (number < 0 || position + length > fstatSync(this.#fileDescriptor).size)
      throw this.damagedError()
    return this.#read(position, length)
  }

  damagedError(): Error {
    return new Error(`${this.#path} is damaged or truncated; restore it from a backup`)
  }

  close(): void {
    closeSync(this.#fileDescriptor)
  }

  /** Reads the three headers. Returns an empty buffer for a file that is being created. */
  #readHeaders(): Buffer {
    if (this.#pageBytes === 0 && isNewLmdbFile(this.#fileDescriptor)) return Buffer.alloc(0)
    const first = this.#read(0, lmdb.HEADER_BYTES)
    if (!lmdb.isHeader(first)) throw this.damagedError()
    this.#pageBytes = lmdb.headerOf(first).pageBytes
    const others = [1, 0.5].map((page) => this.#read(page * this.#pageBytes, lmdb.HEADER_BYTES))
    return Buffer.concat([first, ...others])
  }

  #read(position: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafe(length)
    for (let at = 0; at < length;) {
      const count = readSync(
        this.#fileDescriptor,
        bytes,
        at,
        Math.min(length - at, 2 ** 30),
        position + at,
      )
      if (count === 0) throw this.damagedError()
      at += count
    }
    return bytes
  }
}

/** A position in a tree. Keys and values stay valid after it has moved. */
export class Cursor {
  /** The current key. Undefined after the last entry. */
  key: Buffer | undefined
  readonly #pages: LmdbPages
  /** The position in each page, from the root to the leaf. */
  readonly #pathFromRoot: { readonly page: Buffer; index: number }[] = []

  constructor(pages: LmdbPages, root: number, from: Buffer | undefined) {
    this.#pages = pages
    if (root < 0) return
    this.#descend(root, from)
    this.#skipToValidEntry()
  }

  next(): void {
    ;(this.#pathFromRoot.at(-1) as { index: number }).index++
    this.#skipToValidEntry()
  }

  value(): Buffer {
    const { page, index } = this.#pathFromRoot.at(-1) as { page: Buffer; index: number }
    const node = lmdb.nodeAt(page, index)
    const length = lmdb.valueBytes(page, node)
    const start = lmdb.keyEnd(page, node)
    if (lmdb.overflows(page, node))
      return this.#pages.readOverflowValue(lmdb.int64At(page, start), length)
    if (start + length > page.length) throw this.#pages.damagedError()
    return page.subarray(start, start + length)
  }

  /** Returns the value and moves on, if the cursor is at `key`. */
  takeIfAt(key: Buffer): Buffer | undefined {
    if (this.key?.equals(key) !== true) return undefined
    const value = this.value()
    this.next()
    return value
  }

  #descend(top: number, from?: Buffer): void {
    for (let number = top; this.#pathFromRoot.length < DEPTH_MAX;) {
      const page = this.#pages.page(number)
      const isLeaf = lmdb.isLeafPage(page)
      // A branch's first key is empty, and its child holds all keys below the second key.
      let low = isLeaf ? 0 : 1
      for (let high = from === undefined ? low : lmdb.countOf(page); low < high;) {
        const middle = (low + high) >> 1
        const node = lmdb.nodeAt(page, middle)
        const order = from?.compare(page, lmdb.keyStart(node), lmdb.keyEnd(page, node)) ?? 0
        if (order > 0 || (order === 0 && !isLeaf)) low = middle + 1
        else high = middle
      }
      this.#pathFromRoot.push({ page, index: isLeaf ? low : low - 1 })
      if (isLeaf) return
      number = lmdb.childOf(page, lmdb.nodeAt(page, low - 1))
    }
    throw this.#pages.damagedError()
  }

  /** Moves from the end of a page to the next entry. */
  #skipToValidEntry(): void {
    for (let step; (step = this.#pathFromRoot.at(-1));) {
      const { page, index } = step
      if (index >= lmdb.countOf(page)) {
        this.#pathFromRoot.pop()
        const parent = this.#pathFromRoot.at(-1)
        if (parent !== undefined) parent.index++
      } else if (lmdb.isLeafPage(page)) {
        const node = lmdb.nodeAt(page, index)
        this.key = page.subarray(lmdb.keyStart(node), lmdb.keyEnd(page, node))
        return
      } else this.#descend(lmdb.childOf(page, lmdb.nodeAt(page, index)))
    }
    this.key = undefined
  }
}

function latestMainTree(headers: Buffer): lmdb.LmdbTree {
  if (headers.length === 0) return { root: -1, entries: 0 }
  const all = [0, 1, 2].map((i) => lmdb.headerOf(headers.subarray(i * lmdb.HEADER_BYTES)))
  return lmdb.lastFlushed(all).main
}

const DEPTH_MAX = 32
const BRANCHES_MAX = 2_048
const RETRY_MS = 10_000
