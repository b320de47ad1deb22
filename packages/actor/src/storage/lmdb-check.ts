import { closeSync, fstatSync, openSync, readSync, statSync } from 'node:fs'
import { endianness } from 'node:os'

/**
 * Throws if the LMDB file at `path` is damaged; a missing or empty file passes. LMDB maps its file and
 * trusts it, so that damage would kill the process with a signal. Must not run during a commit.
 *
 * Checks the header, and the structure of every reachable page.
 * LMDB has no checksums: a changed byte inside a value is not found.
 */
export function checkLmdbFile(path: string): void {
  Array.from(lmdbCheckSteps(path))
}

/**
 * `checkLmdbFile` in short steps. The first covers all but the named tables, so that LMDB can open the file.
 * Commits may run during the other steps if the caller holds a read transaction on the checked commit.
 */
export function* lmdbCheckSteps(path: string): Generator<void, void> {
  const stats = statSync(path, { throwIfNoEntry: false })
  if (stats?.isDirectory() === true) throw new Error('it is a directory; set path to a file')
  // The offsets below are those of 64-bit little-endian builds.
  if (!stats?.size || endianness() !== 'LE' || !process.arch.endsWith('64')) return
  // Opening for writing reports missing permissions. Nothing is written.
  const file = openSync(path, 'r+')
  try {
    const damage = yield* damageIn(file)
    if (damage === undefined) return
    throw new Error(`${damage}; the file was left unchanged: check the path, or restore a backup`)
  } finally {
    closeSync(file)
  }
}

function* damageIn(file: number): Generator<void, string | undefined> {
  const { size } = fstatSync(file)
  const metaAt = (position: number): Buffer => {
    const meta = Buffer.alloc(META.bytes)
    readSync(file, meta, 0, meta.length, position)
    return meta
  }
  const first = metaAt(0)
  if (!isMeta(first)) return 'it is not an LMDB file, or its header is damaged'
  const pageBytes = first.readUInt32LE(META.pageBytes)
  const second = metaAt(pageBytes)
  if (size < 2 * pageBytes) return 'it is truncated'
  const isPair =
    pageBytes > 0 && isMeta(second) && second.readUInt32LE(META.pageBytes) === pageBytes
  if (!isPair) return 'its header is damaged'
  const commitOf = (meta: Buffer): number => numberAt(meta, META.commit)
  const newest = commitOf(first) >= commitOf(second) ? first : second
  const damage = yield* damageBelow(newest, file, pageBytes, size)
  if (damage === undefined) return undefined
  // With overlappingSync, LMDB returns to the last flushed commit after a power cut.
  const flushed = metaAt(pageBytes / 2)
  const canReturn = commitOf(flushed) > 0 && commitOf(flushed) < commitOf(newest)
  return canReturn ? yield* damageBelow(flushed, file, pageBytes, size) : damage
}

/** Walks the B-trees of one commit, each level in file order, so that the disk can read ahead. */
function* damageBelow(
  meta: Buffer,
  file: number,
  pageBytes: number,
  size: number,
): Generator<void, string | undefined> {
  const pages = Math.floor(size / pageBytes)
  const page = Buffer.alloc(pageBytes)
  const pending = [numberAt(meta, META.freeRoot), numberAt(meta, META.mainRoot)]
  const tables: number[] = []
  let visited = 0
  const damageAt = (number: number): string | undefined => {
    if (number === NO_PAGE) return undefined
    if (number < 0 || number >= pages) return 'it is truncated'
    readSync(file, page, 0, pageBytes, number * pageBytes)
    const damaged = `page ${number} is damaged`
    const kind = page.readUInt16LE(PAGE.flags) & (BRANCH | LEAF)
    const end = PAGE.bytes + page.readUInt16LE(PAGE.lower)
    const isPage = numberAt(page, 0) === number && (kind === BRANCH || kind === LEAF)
    if (!isPage || end >= pageBytes || ++visited > pages) return damaged
    for (let slot = PAGE.bytes; slot < end; slot += 2) {
      const node = PAGE.bytes + page.readUInt16LE(slot)
      if (node < end || node + NODE.bytes > pageBytes) return damaged
      const data = node + NODE.bytes + page.readUInt16LE(node + NODE.keyBytes)
      if (data > pageBytes) return damaged
      const flags = page.readUInt16LE(node + NODE.flags)
      const length = page.readUInt32LE(node)
      if (kind === BRANCH) pending.push(page.readUIntLE(node, 6))
      else if (flags & OVERFLOW) {
        if (data + 8 > pageBytes) return damaged
        if (numberAt(page, data) * pageBytes + PAGE.bytes + length > size) return 'it is truncated'
      } else if (data + length > pageBytes) return damaged
      else if (flags & SUBTREE) {
        if (length !== TREE.bytes) return damaged
        tables.push(numberAt(page, data + TREE.root))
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

function isMeta(page: Buffer): boolean {
  const isMarked = (page.readUInt16LE(PAGE.flags) & META_PAGE) !== 0
  return (
    isMarked &&
    page.readUInt32LE(META.magic) === 0xbeefc0de &&
    page.readUInt16LE(META.version) === 2
  )
}

function numberAt(bytes: Buffer, offset: number): number {
  return Number(bytes.readBigInt64LE(offset))
}

// Field offsets and sizes of LMDB data version 2.
const PAGE = { flags: 18, lower: 20, bytes: 24 }
const META = {
  magic: 24,
  version: 28,
  pageBytes: 48,
  freeRoot: 88,
  mainRoot: 136,
  commit: 152,
  bytes: 160,
}
const NODE = { flags: 4, keyBytes: 6, bytes: 8 }
const TREE = { root: 40, bytes: 48 }
const BRANCH = 1
const LEAF = 2
const META_PAGE = 8
const OVERFLOW = 1
const SUBTREE = 2
const NO_PAGE = -1
const STEP_PAGES = 256
