import { crc32 } from 'node:zlib'
import { ActorError } from '../base/errors.ts'

/** A message as bytes, or a part of one. */
export interface StoredEntry {
  readonly seqNr: number
  /** Undefined for a message in one piece. */
  readonly chunk: { readonly index: number; readonly isLast: boolean } | undefined
  readonly bytes: Uint8Array
}

/** One atomic record of the log. */
export interface LogRecord {
  /** Whether this record replaces all earlier ones. */
  readonly isSnapshot: boolean
  /** The highest sequence number assigned. */
  readonly currentSeqNr: number
  readonly sent: readonly StoredEntry[]
  readonly confirmed: readonly number[]
}

/** The state built by replaying a log. */
export class QueueState {
  readonly unconfirmed: Map<number, StoredEntry> = new Map()
  currentSeqNr = 0
  /** The approximate size of a snapshot, in bytes. */
  liveBytes = 0

  apply({ isSnapshot, currentSeqNr, sent, confirmed }: LogRecord): void {
    if (isSnapshot) {
      this.unconfirmed.clear()
      this.liveBytes = 0
    }
    this.currentSeqNr = Math.max(this.currentSeqNr, currentSeqNr)
    for (const entry of sent) {
      this.#remove(entry.seqNr)
      this.unconfirmed.set(entry.seqNr, entry)
      this.liveBytes += sizeOf(entry)
    }
    for (const seqNr of confirmed) this.#remove(seqNr)
  }

  snapshot(): LogRecord {
    return {
      isSnapshot: true,
      currentSeqNr: this.currentSeqNr,
      sent: [...this.unconfirmed.values()].toSorted((a, b) => a.seqNr - b.seqNr),
      confirmed: [],
    }
  }

  #remove(seqNr: number): void {
    const known = this.unconfirmed.get(seqNr)
    if (known === undefined) return
    this.unconfirmed.delete(seqNr)
    this.liveBytes -= sizeOf(known)
  }
}

/**
 * Encodes a record as a magic number, the body's length, its checksum (CRC-32, ISO 3309) and the body. Numbers are
 * big-endian.
 */
export function encodeRecord({ isSnapshot, currentSeqNr, sent, confirmed }: LogRecord): Uint8Array {
  const length = sent.reduce((sum, entry) => sum + sizeOf(entry), 17 + 8 * confirmed.length)
  const bytes = new Uint8Array(HEAD_BYTES + length)
  const view = new DataView(bytes.buffer)
  let at = HEAD_BYTES
  const u8 = (value: number): void => view.setUint8(at++, value)
  const u32 = (value: number): void => {
    view.setUint32(at, value)
    at += 4
  }
  const number = (value: number): void => {
    view.setFloat64(at, value)
    at += 8
  }
  u8(isSnapshot ? 1 : 0)
  number(currentSeqNr)
  u32(sent.length)
  for (const { seqNr, chunk, bytes: content } of sent) {
    number(seqNr)
    u8(chunk === undefined ? WHOLE : chunk.isLast ? LAST_CHUNK : CHUNK)
    u32(chunk?.index ?? 0)
    u32(content.length)
    bytes.set(content, at)
    at += content.length
  }
  u32(confirmed.length)
  for (const seqNr of confirmed) number(seqNr)
  view.setUint32(0, MARK)
  view.setUint32(4, length)
  view.setUint32(8, crc32(bytes.subarray(HEAD_BYTES)))
  return bytes
}

export interface ReadLog {
  readonly state: QueueState
  /** The length of an unacknowledged final record that a crash left incomplete. It must be truncated. */
  readonly tornBytes: number
}

/**
 * Reads a log from the beginning. Anything unreadable that a crash during the last append cannot explain
 * throws QUEUE_DAMAGED: to continue would lose messages silently.
 */
export function readLog(bytes: Uint8Array, file: string): ReadLog {
  const state = new QueueState()
  let at = 0
  while (at < bytes.length) {
    const record = recordAt(bytes, at)
    if (record === undefined) {
      const mark = String.fromCharCode(...bytes.subarray(at, at + 4))
      if (/^TPQ[2-9]$/.test(mark)) {
        throw new ActorError(
          'QUEUE_DAMAGED',
          `${file} has format ${mark}, newer than TPQ1 of this release, and was left unchanged; run a newer release`,
        )
      }
      if (!isTornAppend(bytes, at)) throw damagedFileError(file, at)
      for (let later = at + 1; later < bytes.length; later++) {
        if (recordAt(bytes, later) !== undefined) throw damagedFileError(file, at)
      }
      return { state, tornBytes: bytes.length - at }
    }
    state.apply(record.record)
    at = record.end
  }
  return { state, tornBytes: 0 }
}

/** Detects an interrupted append: a crash truncates the record, and a power cut may also zero its sectors. */
function isTornAppend(bytes: Uint8Array, start: number): boolean {
  const tail = bytes.subarray(start)
  // A file that starts with a snapshot was written by an atomic replace.
  if (start === 0 && tail[HEAD_BYTES] === 1) return false
  const sectorEnd = (at: number): number => at - (at % SECTOR_BYTES) + SECTOR_BYTES
  const isUnwritten = (at: number): boolean => bytes.subarray(at, sectorEnd(at)).every(isZero)
  if (isUnwritten(start)) return start > 0 || tail.every(isZero)
  const written = tail.findLastIndex((byte) => byte !== 0) + 1
  const isMarked = tail
    .subarray(0, Math.min(4, written))
    .every((byte, i) => byte === ((MARK >>> (24 - 8 * i)) & 0xff))
  if (!isMarked || written < HEAD_BYTES) return isMarked
  const view = new DataView(tail.buffer, tail.byteOffset)
  const length = HEAD_BYTES + view.getUint32(4)
  if (length < tail.length) return false
  // If the checksum fits, the record is complete and its length is damaged.
  if (length > tail.length) return view.getUint32(8) !== crc32(tail.subarray(HEAD_BYTES))
  for (let at = sectorEnd(start); at < bytes.length; at += SECTOR_BYTES) {
    if (isUnwritten(at)) return true
  }
  return false
}

function isZero(byte: number): boolean {
  return byte === 0
}

function recordAt(
  bytes: Uint8Array,
  start: number,
): { readonly record: LogRecord; readonly end: number } | undefined {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const body = start + HEAD_BYTES
  if (body > bytes.length || view.getUint32(start) !== MARK) return undefined
  const end = body + view.getUint32(start + 4)
  if (end > bytes.length) return undefined
  if (view.getUint32(start + 8) !== crc32(bytes.subarray(body, end))) return undefined
  return { record: decodeBody(bytes, view, body), end }
}

/** Decodes a record body without validation, because its checksum has matched. */
function decodeBody(bytes: Uint8Array, view: DataView, start: number): LogRecord {
  let at = start
  const u8 = (): number => view.getUint8(at++)
  const u32 = (): number => view.getUint32((at += 4) - 4)
  const number = (): number => view.getFloat64((at += 8) - 8)
  const isSnapshot = u8() === 1
  const currentSeqNr = number()
  const sent = Array.from({ length: u32() }, (): StoredEntry => {
    const seqNr = number()
    const kind = u8()
    const index = u32()
    const length = u32()
    const content = bytes.slice(at, at + length)
    at += length
    const chunk = kind === WHOLE ? undefined : { index, isLast: kind === LAST_CHUNK }
    return { seqNr, chunk, bytes: content }
  })
  const confirmed = Array.from({ length: u32() }, number)
  return { isSnapshot, currentSeqNr, sent, confirmed }
}

function damagedFileError(file: string, at: number): ActorError {
  return new ActorError(
    'QUEUE_DAMAGED',
    `${file} is damaged at byte ${at} and was left unchanged; restore it from a backup, or truncate it to ${at} bytes and lose the records after that`,
  )
}

function sizeOf({ bytes }: StoredEntry): number {
  return ENTRY_HEAD_BYTES + bytes.length
}

/** The magic number: `TPQ1` in ASCII. */
const MARK = 0x54505131
const HEAD_BYTES = 12
const ENTRY_HEAD_BYTES = 17
const WHOLE = 0
const CHUNK = 1
const LAST_CHUNK = 2
const SECTOR_BYTES = 512
