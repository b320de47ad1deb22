import {
  closeSync,
  constants,
  fstatSync,
  fsyncSync,
  openSync,
  readSync,
  rmSync,
  statSync,
} from 'node:fs'
import { endianness } from 'node:os'
import { dirname } from 'node:path'
import * as lmdb from './lmdb-layout.ts'

/**
 * Throws if the LMDB file at `path` is damaged; a missing or empty file passes. LMDB maps its file and
 * trusts it, so that damage would kill the process with a signal. Must not run during a commit.
 *
 * Removes a file that a power cut has hit before its first flush, so the caller must hold the lock of a file that
 * stores data. A file that is only a lock needs none: LMDB keeps its locks in `PATH-lock`, and a process that has the
 * file open keeps it.
 *
 * Checks the header, and the structure of every reachable page.
 * LMDB has no checksums: a changed byte inside a value is not found.
 */
export function checkLmdbFile(path: string): void {
  Array.from(lmdbCheckSteps(path))
}

/**
 * Runs `checkLmdbFile` in short steps. The first checks everything except the named tables, so that LMDB can open the
 * file. Commits may run during later steps if the caller holds a read transaction on the checked commit.
 */
export function* lmdbCheckSteps(path: string): Generator<void, void> {
  const stats = statSync(path, { throwIfNoEntry: false })
  if (stats?.isDirectory() === true) throw new Error('it is a directory; set path to a file')
  // Only the file layout of 64-bit little-endian builds can be checked.
  if (!stats?.size || endianness() !== 'LE' || !process.arch.endsWith('64')) return
  // Opening for writing reports missing permissions. Nothing is written. Another process may just have removed the file.
  const file = openSync(path, constants.O_RDWR | constants.O_CREAT)
  try {
    if (isNewLmdbFile(file) || isFirstCommitUnflushed(file)) return rmSync(path, { force: true })
    const damage = yield* findDamageInFile(file)
    if (damage === undefined) return
    throw new Error(`${damage}; the file was left unchanged: check the path, or restore a backup`)
  } finally {
    closeSync(file)
  }
}

/** Whether the file is empty, or has only two header pages, which a power cut before their flush has left as zeros. */
export function isNewLmdbFile(file: number): boolean {
  const { size } = fstatSync(file)
  return size <= 2 * OS_PAGE_BYTES && bytesAt(file, 0, size).every((byte) => byte === 0)
}

/**
 * Whether the file's only commit was never flushed. LMDB must not open such a file after a restart of the machine: it
 * returns to commit 0, numbers the other header -1, takes that for the highest number, and then forgets every commit
 * (seen with `lmdb` 3.5.9).
 */
function isFirstCommitUnflushed(file: number): boolean {
  const first = bytesAt(file, 0)
  if (!lmdb.isHeader(first)) return false
  const one = lmdb.headerOf(first)
  const other = lmdb.headerOf(bytesAt(file, one.pageBytes))
  const copy = lmdb.headerOf(bytesAt(file, one.pageBytes >> 1))
  const isFirst = one.commit === 0 && copy.commit === 0
  return isFirst && (other.commit === -1 || (other.commit === 1 && !other.isFlushed))
}

function bytesAt(file: number, position: number, length: number = lmdb.HEADER_BYTES): Buffer {
  const bytes = Buffer.alloc(length)
  readSync(file, bytes, 0, length, position)
  return bytes
}

/**
 * Flushes a file that LMDB has just opened, and its name. LMDB flushes neither for a new file, so a power cut in the
 * first commit could leave more zeros than `isNewLmdbFile` accepts.
 */
export function flushLmdbFile(path: string): void {
  // Windows cannot flush a folder.
  for (const each of process.platform === 'win32' ? [path] : [path, dirname(path)]) {
    const file = openSync(each, each === path ? 'r+' : 'r')
    try {
      fsyncSync(file)
    } finally {
      closeSync(file)
    }
  }
}

/**
 * Runs `read`, which starts this process's first read transaction on a file. LMDB then locks the byte of its lock file
 * whose offset is the process id. If another process holds that byte, `lmdb` retries for 10 s, and then fails with an
 * unrelated error.
 */
export function explainLmdbPidClash<T>(read: () => T): T {
  try {
    return read()
  } catch (cause) {
    if (!/reading 'use'|No transaction to renew/.test(String(cause))) throw cause
    throw new Error(
      `another process with the id ${process.pid} has it open, probably in another container, and LMDB needs different process ids; stop that container first, run this command inside it, or use PostgreSQL`,
      { cause },
    )
  }
}

function* findDamageInFile(file: number): Generator<void, string | undefined> {
  const { size } = fstatSync(file)
  const first = bytesAt(file, 0)
  if (!lmdb.isHeader(first)) return 'it is not an LMDB file, or its header is damaged'
  const one = lmdb.headerOf(first)
  const { pageBytes } = one
  const second = bytesAt(file, pageBytes)
  if (size < 2 * pageBytes) return 'it is truncated'
  const other = lmdb.headerOf(second)
  const isPair = pageBytes > 0 && lmdb.isHeader(second) && other.pageBytes === pageBytes
  if (!isPair) return 'its header is damaged'
  const newest = one.commit >= other.commit ? one : other
  const damage = yield* findDamageInCommit(newest, file, pageBytes, size)
  if (damage === undefined) return undefined
  // With overlappingSync, LMDB returns to the last flushed commit after a power cut.
  const flushed = lmdb.lastFlushed([one, other, lmdb.headerOf(bytesAt(file, pageBytes / 2))])
  const canReturn = flushed.commit < newest.commit
  return canReturn ? yield* findDamageInCommit(flushed, file, pageBytes, size) : damage
}

/** Walks the B-trees of one commit, each level in file order, so that the disk can read ahead. */
function* findDamageInCommit(
  { free, main }: lmdb.Header,
  file: number,
  pageBytes: number,
  size: number,
): Generator<void, string | undefined> {
  const pages = Math.floor(size / pageBytes)
  const page = Buffer.alloc(pageBytes)
  const pending = [free.root, main.root]
  const tables: number[] = []
  let visited = 0
  const damageAt = (number: number): string | undefined => {
    if (number === NO_PAGE) return undefined
    if (number < 0 || number >= pages) return 'it is truncated'
    readSync(file, page, 0, pageBytes, number * pageBytes)
    const damaged = `page ${number} is damaged`
    const count = lmdb.countOf(page)
    const end = lmdb.PAGE_HEAD_BYTES + 2 * count
    if (!lmdb.isTreePage(page, number) || end >= pageBytes || ++visited > pages) return damaged
    const isLeaf = lmdb.isLeafPage(page)
    for (let index = 0; index < count; index++) {
      const node = lmdb.nodeAt(page, index)
      if (node < end || lmdb.keyStart(node) > pageBytes) return damaged
      const data = lmdb.keyEnd(page, node)
      if (data > pageBytes) return damaged
      const length = lmdb.valueBytes(page, node)
      if (!isLeaf) pending.push(lmdb.childOf(page, node))
      else if (lmdb.overflows(page, node)) {
        if (data + 8 > pageBytes) return damaged
        const start = lmdb.int64At(page, data) * pageBytes + lmdb.PAGE_HEAD_BYTES
        if (start + length > size) return 'it is truncated'
      } else if (data + length > pageBytes) return damaged
      else if (lmdb.holdsTree(page, node)) {
        if (length !== lmdb.TREE_BYTES) return damaged
        tables.push(lmdb.treeAt(page, data).root)
      }
    }
    return undefined
  }
  for (let isFirstStep = true; pending.length + tables.length > 0;) {
    if (pending.length === 0) isFirstStep = false
    const level = (pending.length > 0 ? pending : tables).splice(0)
    for (const number of Float64Array.from(level).toSorted()) {
      const damage = damageAt(number)
      if (damage !== undefined) return damage
      if (!isFirstStep && visited % STEP_PAGES === 0) yield
    }
  }
  return undefined
}

const NO_PAGE = -1
/** LMDB takes a new file's page size from the system. */
const OS_PAGE_BYTES = process.platform === 'darwin' && process.arch === 'arm64' ? 16_384 : 4_096
const STEP_PAGES = 256
