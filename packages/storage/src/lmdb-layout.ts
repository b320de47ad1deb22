/** The layout of an LMDB file: data version 2, as 64-bit little-endian builds write it. */

/** A B-tree of an LMDB file. */
export interface LmdbTree {
  /** The root's page number. Negative for an empty tree. */
  readonly root: number
  readonly entries: number
}

export interface Header {
  readonly pageBytes: number
  readonly commit: number
  /** False if the header was written before the flush of its pages, as with `overlappingSync`. */
  readonly isFlushed: boolean
  /** The tree of free pages. */
  readonly free: LmdbTree
  /** The tree of named trees. */
  readonly main: LmdbTree
}

export const HEADER_BYTES = 160
export const TREE_BYTES = 48
/** The size of a page's header. */
export const PAGE_HEAD_BYTES = 24

/** Checks a header page's flag, magic number and version. The header copy that `overlappingSync` writes lacks them. */
export function isHeader(bytes: Buffer): boolean {
  const isMarked = (bytes.readUInt16LE(PAGE.flags) & META_PAGE) !== 0
  return (
    isMarked &&
    bytes.readUInt32LE(META.magic) === 0xbeefc0de &&
    bytes.readUInt16LE(META.version) === 2
  )
}

export function headerOf(bytes: Buffer): Header {
  return {
    pageBytes: bytes.readUInt32LE(META.pageBytes),
    commit: int64At(bytes, META.commit),
    isFlushed: (bytes.readUInt16LE(META.flags) & OVERLAPPING_SYNC) === 0,
    free: treeAt(bytes, META.free),
    main: treeAt(bytes, META.main),
  }
}

/** Returns the last commit that survives a power cut. `headers` are the two header pages and the copy between them. */
export function lastFlushed(headers: readonly Header[]): Header {
  const rank = ({ isFlushed, commit }: Header): number => (isFlushed ? commit : -1)
  return headers.reduce((best, each) => (rank(each) > rank(best) ? each : best))
}

export function treeAt(bytes: Buffer, start: number): LmdbTree {
  return {
    root: int64At(bytes, start + TREE.root),
    entries: int64At(bytes, start + TREE.entries),
  }
}

export function int64At(bytes: Buffer, offset: number): number {
  return Number(bytes.readBigInt64LE(offset))
}

/** Whether `page` has this number, and is either a branch or a leaf. */
export function isTreePage(page: Buffer, number: number): boolean {
  const kind = page.readUInt16LE(PAGE.flags) & (BRANCH | LEAF)
  return int64At(page, 0) === number && (kind === BRANCH || kind === LEAF)
}

export const isLeafPage = (page: Buffer): boolean => (page.readUInt16LE(PAGE.flags) & LEAF) !== 0
export const countOf = (page: Buffer): number => page.readUInt16LE(PAGE.lower) >> 1
/** Returns an entry's offset in its page. The functions below take it as `node`. */
export const nodeAt = (page: Buffer, index: number): number =>
  PAGE_HEAD_BYTES + page.readUInt16LE(PAGE_HEAD_BYTES + index * 2)
export const keyStart = (node: number): number => node + NODE.bytes
/** Returns the offset after the key, where a leaf stores the value or its first overflow page's number. */
export const keyEnd = (page: Buffer, node: number): number =>
  keyStart(node) + page.readUInt16LE(node + NODE.keyBytes)
export const childOf = (branch: Buffer, node: number): number => branch.readUIntLE(node, 6)
export const valueBytes = (leaf: Buffer, node: number): number => leaf.readUInt32LE(node)
export const overflows = (leaf: Buffer, node: number): boolean =>
  (leaf.readUInt16LE(node + NODE.flags) & OVERFLOW) !== 0
export const holdsTree = (leaf: Buffer, node: number): boolean =>
  (leaf.readUInt16LE(node + NODE.flags) & SUBTREE) !== 0

const PAGE = { flags: 18, lower: 20 }
const META = { magic: 24, version: 28, pageBytes: 48, flags: 52, free: 48, main: 96, commit: 152 }
const NODE = { flags: 4, keyBytes: 6, bytes: 8 }
const TREE = { entries: 32, root: 40 }
const BRANCH = 1
const LEAF = 2
const META_PAGE = 8
const OVERFLOW = 1
const SUBTREE = 2
const OVERLAPPING_SYNC = 0x1000
