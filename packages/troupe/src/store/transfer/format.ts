/**
 * Export format 1 is JSON Lines: a header line, a line per item, and an `end` line. An item's `bytes`, if any, are its
 * second-to-last field: `json` if they are embeddable JSON, otherwise `base64`. For a large value that field is `size`,
 * and the bytes follow in `part` lines. The last field, `crc`, is the CRC-32 of the bytes before `,"crc"` in this and
 * all earlier lines. The checksum reveals where a line was changed, removed, repeated or moved. It ignores line endings
 * and blank lines.
 */
import { indexRules } from '@troupe/persistence/spi'
import { crc32 } from 'node:zlib'
import { isEmbeddable } from './embeddable.ts'
import { addTo, type Counts, describe, type Item, noCounts, quoted } from './items.ts'
import { SETTINGS } from './settings.ts'

export const MAGIC = '{"kind":"troupe-export","format":'

export class Encoder {
  readonly counts: Counts = noCounts()
  readonly #output: (bytes: Buffer) => void
  #buffer = Buffer.allocUnsafe(BUFFER_BYTES)
  #end = 0
  #crc = 0

  /** `output` must not retain its argument, because the buffer is reused. */
  constructor(output: (bytes: Buffer) => void, createdAt: string) {
    this.#output = output
    this.#line(`${MAGIC}${FORMAT},"createdAt":${JSON.stringify(createdAt)}`)
  }

  add(item: Item): void {
    addTo(this.counts, item)
    const { bytes } = item
    const head = JSON.stringify({ ...item, bytes: undefined }).slice(0, -1)
    if (head.length > HEAD_LENGTH_MAX)
      throw new Error(`the tags of ${describe(item)} are too large for an export; remove some`)
    if (bytes === undefined) this.#line(head)
    else if (bytes.length <= INLINE_BYTES_MAX && isEmbeddable(bytes))
      this.#line(`${head},"json":`, bytes)
    else if (bytes.length <= PART_BYTES)
      this.#line(`${head},"base64":"${bytes.toString('base64')}"`)
    else {
      this.#line(`${head},"size":${bytes.length}`)
      for (let at = 0; at < bytes.length; at += PART_BYTES)
        this.#line(`{"kind":"part","base64":"${bytes.toString('base64', at, at + PART_BYTES)}"`)
    }
  }

  finish(): void {
    this.#line(`{"kind":"end","counts":${JSON.stringify(this.counts)}`)
    this.#flush()
  }

  #line(text: string, json?: Buffer): void {
    const room = text.length * 3 + (json?.length ?? 0) + TAIL_BYTES + 1
    if (this.#end + room > this.#buffer.length) this.#flush()
    if (room > this.#buffer.length) this.#buffer = Buffer.allocUnsafe(room * 2)
    const buffer = this.#buffer
    let end = this.#end + buffer.write(text, this.#end)
    if (json !== undefined) {
      buffer.set(json, end)
      end += json.length
    }
    this.#crc = crc32(buffer.subarray(this.#end, end), this.#crc)
    buffer.set(tailOf(this.#crc), end)
    buffer[end + TAIL_BYTES] = NEWLINE
    this.#end = end + TAIL_BYTES + 1
    if (this.#end >= BUFFER_BYTES) this.#flush()
  }

  #flush(): void {
    this.#output(this.#buffer.subarray(0, this.#end))
    this.#end = 0
  }
}

export class LineError extends Error {
  constructor(line: number, problem: string) {
    super(`line ${line}: ${problem}`)
  }
}

export class Decoder {
  readonly counts: Counts = noCounts()
  readonly #emit: (item: Item, line: number) => void
  #line = 1
  #crc = 0
  #stage: 'Header' | 'Items' | 'Ended' = 'Header'
  #pending: Buffer[] = []
  #pendingBytes = 0
  #large: { readonly item: Item; readonly line: number; filled: number } | undefined

  constructor(emit: (item: Item, line: number) => void) {
    this.#emit = emit
  }

  /** Decodes `chunk`. The caller must not overwrite it later, because items refer to its bytes. */
  push(chunk: Buffer): void {
    let start = 0
    for (let end; (end = chunk.indexOf(NEWLINE, start)) >= 0; start = end + 1) {
      this.#read(this.#completed(chunk.subarray(start, end)))
      this.#line++
    }
    if (start === chunk.length) return
    this.#pending.push(chunk.subarray(start))
    this.#pendingBytes += chunk.length - start
    if (this.#pendingBytes <= LINE_BYTES_MAX) return
    if (this.#stage === 'Header') this.#checkHeader(Buffer.concat(this.#pending, 100))
    throw this.#damaged('it is too long')
  }

  finish(): void {
    const last = this.#completed(Buffer.alloc(0))
    if (this.#stage !== 'Items' || /"\}\s*$/.test(last.toString('latin1', last.length - 20)))
      this.#read(last)
    if (this.#stage === 'Header') throw this.#error('the file is empty; export the store again')
    if (this.#stage === 'Items')
      throw this.#error(`the file is truncated: its "end" line is missing; ${COPY_AGAIN}`)
  }

  #completed(end: Buffer): Buffer {
    if (this.#pending.length === 0) return end
    const line = Buffer.concat([...this.#pending, end])
    this.#pending = []
    this.#pendingBytes = 0
    return line
  }

  #read(raw: Buffer): void {
    let start = this.#line === 1 && BOM.equals(raw.subarray(0, BOM.length)) ? BOM.length : 0
    let end = raw.length
    while (end > start && isBlank(raw[end - 1])) end--
    while (start < end && isBlank(raw[start])) start++
    if (start === end) return
    if (this.#stage === 'Header') this.#checkHeader(raw.subarray(start, end))
    if (this.#stage === 'Ended') throw this.#damaged('it follows the "end" line')
    const body = raw.subarray(start, Math.max(start, end - TAIL_BYTES))
    this.#crc = crc32(body, this.#crc)
    const tail = tailOf(this.#crc)
    for (let i = 0; i < TAIL_BYTES; i++) {
      if (raw[end - TAIL_BYTES + i] !== tail[i])
        throw this.#damaged(
          'it was changed or cut, or lines before it are missing (wrong checksum)',
        )
    }
    if (this.#stage === 'Header') this.#stage = 'Items'
    else this.#accept(this.#fieldsOf(body))
  }

  #checkHeader(line: Buffer): void {
    const text = line.toString('latin1', 0, 100).replace(BOM.toString('latin1'), '')
    if (text.startsWith(MAGIC)) {
      const format = Number.parseInt(text.slice(MAGIC.length))
      if (format === FORMAT) return
      if (!(format > FORMAT)) throw this.#damaged('its format is unknown')
      throw this.#error(
        `the file has export format ${format}, and this release reads format ${FORMAT}; run a newer release`,
      )
    }
    const [, problem = NO_HEADER] = MISTAKES.find(([sign]) => text.startsWith(sign)) ?? []
    throw this.#error(problem)
  }

  #fieldsOf(body: Buffer): Fields {
    // The search cannot match inside a JSON string, because quotes are escaped there.
    const at = body.indexOf(JSON_FIELD)
    let fields: Fields
    try {
      fields = JSON.parse(`${body.toString('utf8', 0, at < 0 ? body.length : at)}}`) as Fields
    } catch {
      throw this.#damaged('it is not JSON')
    }
    const { base64 } = fields
    if (at >= 0) fields['bytes'] = body.subarray(at + JSON_FIELD.length)
    else if (typeof base64 === 'string') {
      fields['bytes'] = Buffer.from(base64, 'base64')
      delete fields['base64']
    }
    return fields
  }

  #accept(fields: Fields): void {
    const { kind, size, bytes } = fields
    const large = this.#large
    if (large !== undefined) {
      const value = large.item.bytes as Buffer
      if (kind !== 'part' || !isBytes(bytes) || large.filled + bytes.length > value.length)
        throw this.#damaged(`it does not continue the value of line ${large.line}`)
      large.filled += bytes.copy(value, large.filled)
      if (large.filled < value.length) return
      this.#large = undefined
      this.#emit(large.item, large.line)
    } else if (kind === 'end') {
      if (JSON.stringify(fields['counts']) !== JSON.stringify(this.counts))
        throw this.#damaged('its counts differ from the lines before it')
      this.#stage = 'Ended'
    } else if (isWhole(size, 1) && (size as number) < 2 ** 32) {
      fields['bytes'] = Buffer.allocUnsafe(size as number)
      delete fields['size']
      this.#large = { item: this.#itemOf(fields), line: this.#line, filled: 0 }
    } else this.#emit(this.#itemOf(fields), this.#line)
  }

  #itemOf(fields: Fields): Item {
    const shape = SHAPES.get(fields['kind'])
    if (shape === undefined)
      throw this.#damaged(`its kind ${quoted(fields['kind'] ?? '')} is unknown`)
    for (const name in fields) {
      if (name !== 'kind' && !Object.hasOwn(shape, name))
        throw this.#damaged(`its field ${quoted(name)} is unknown`)
    }
    for (const name in shape) {
      if (shape[name]?.(fields[name], fields) !== true)
        throw this.#damaged(`its ${name === 'bytes' ? 'value' : name} is missing or invalid`)
    }
    const item = fields as unknown as Item
    addTo(this.counts, item)
    return item
  }

  #damaged(problem: string): LineError {
    return this.#error(`the line is damaged: ${problem}; ${COPY_AGAIN}`)
  }

  #error(problem: string): LineError {
    return new LineError(this.#line, problem)
  }
}

type Fields = Record<string, unknown>
type Shape = Readonly<Record<string, (value: unknown, fields: Fields) => boolean>>

const isText = (value: unknown): boolean => typeof value === 'string'
const isBytes = (value: unknown): value is Buffer => Buffer.isBuffer(value)
const isTime = (value: unknown): boolean => value === undefined || typeof value === 'number'
const isWhole = (value: unknown, min: number): boolean =>
  Number.isSafeInteger(value) && (value as number) >= min
const isCount = (value: unknown): boolean => isWhole(value, 0)
const isOfState = (value: unknown, { bytes }: Fields): boolean =>
  bytes === undefined ? value === undefined : isCount(value)
const isMicroseconds = (value: unknown): boolean => value === undefined || Number.isInteger(value)

function areEntries(indexes: unknown, { id, bytes, deleted }: Fields): boolean {
  if (indexes === undefined) return true
  const isEntry = (entry: Fields | null): boolean =>
    isText(entry?.['index']) && isText(entry?.['key'] ?? '') && entry?.['key'] !== null
  if (!Array.isArray(indexes) || indexes.length === 0 || !indexes.every(isEntry)) return false
  const state = deleted === true ? null : bytes
  return indexRules.refusalOf({ id: id as string, tags: [], state, indexes }) === undefined
}

const SHAPES = new Map<unknown, Shape>(
  Object.entries({
    entity: {
      id: isText,
      revision: isCount,
      tags: (tags) => Array.isArray(tags) && tags.every((tag) => !tag || typeof tag !== 'object'),
      indexes: areEntries,
      deleted: (value) => value === undefined || value === true,
      dueAt: isTime,
      expiresAt: isTime,
      writtenAtUs: isMicroseconds,
      version: isOfState,
      stateRevision: isOfState,
      bytes: (value) => value === undefined || isBytes(value),
    },
    event: {
      id: isText,
      revision: isCount,
      version: isCount,
      writtenAtUs: isMicroseconds,
      bytes: isBytes,
    },
    row: { id: isText, key: isText, bytes: isBytes },
    index: { name: (name) => isText(name) && indexRules.isName(name as string) },
    slot: { slot: isText },
    key: { slot: isText, number: isCount, bytes: isBytes },
    setting: { name: (name) => SETTINGS.includes(name as string), value: isText },
  } satisfies Record<Item['kind'], Shape>),
)

/** Returns a line's final `crc` field, in a buffer that the next call overwrites. */
function tailOf(crc: number): Buffer {
  for (let i = 0; i < 8; i++) TAIL[15 - i] = HEX[(crc >>> (i * 4)) & 15] as number
  return TAIL
}

function isBlank(byte: number | undefined): boolean {
  return byte === 0x20 || byte === 0x0d || byte === 0x09
}

const FORMAT = 1
const NEWLINE = 0x0a
const BOM = Buffer.from('\uFEFF')
const HEX = Buffer.from('0123456789abcdef')
const TAIL = Buffer.from(',"crc":"00000000"}')
const TAIL_BYTES = TAIL.length
const JSON_FIELD = Buffer.from(',"json":')
const BUFFER_BYTES = 256 * 1_024
/** The largest value embedded as `json`: twice the largest `entity()` state. */
const INLINE_BYTES_MAX = 8 * 1_024 * 1_024
const PART_BYTES = 768 * 1_024
const HEAD_LENGTH_MAX = 16 * 1_024 * 1_024
const LINE_BYTES_MAX = 3 * HEAD_LENGTH_MAX + 2 * INLINE_BYTES_MAX
const COPY_AGAIN = 'copy the file again without editing it, or export the store again'
const NO_HEADER =
  'this is not the first line of a file from troupe export; use that file as it was written, without reformatting it'
const UTF_16 = 'the file was converted to UTF-16; use the original, or convert it to UTF-8'
const MISTAKES = [
  ['\x1F\x8B', 'the file is compressed; run gunzip on it first'],
  ['\xFF\xFE', UTF_16],
  ['\xFE\xFF', UTF_16],
  ['{\0', UTF_16],
  ['\0{', UTF_16],
  ['PGDMP', 'the file is from pg_dump; restore it with pg_restore'],
] as const
