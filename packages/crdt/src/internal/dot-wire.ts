import { ByteReader } from '../wire/byte-reader.ts'
import { ByteWriter } from '../wire/byte-writer.ts'
import { malformed } from '../wire/wire-error.ts'
import type { Range } from './dot-ranges.ts'
import { readMapKey } from './map-key.ts'
import { ReplicaNamesReader, ReplicaNamesWriter } from './stamp-wire.ts'
import { valueCodec } from './stamped.ts'

/** The map keys leading to a nested value; empty at the top level. */
export type Path = readonly string[]

/** The addition of `value` at `path`, identified by its replica and sequence number. */
interface Addition {
  readonly replica: string
  readonly number: number
  readonly path: Path
  readonly value: unknown
}

/** The sequence numbers of one replica's removed or superseded additions, as sorted ranges. */
interface Removals {
  readonly replica: string
  readonly ranges: readonly Range[]
}

/** A decoded delta. */
export interface DotDelta {
  readonly additions: readonly Addition[]
  readonly removals: readonly Removals[]
}

/**
 * Encodes additions and removals. Adjacent removals are joined, and a replica's ascending ranges are delta-encoded, so
 * each removed range typically takes two bytes.
 */
export class DotWriter {
  readonly #writer: ByteWriter
  readonly #names = new ReplicaNamesWriter()
  #removedOf = ''
  /** Buffered removal ranges, as pairs of first and last number, ascending and non-adjacent. */
  #removed: number[] = []

  constructor(writer: ByteWriter) {
    this.#writer = writer
  }

  addition(replica: string, number: number, path: Path, value: unknown): void {
    this.flush()
    const writer = this.#writer
    writer.byte(ADDITION)
    this.#names.write(writer, replica)
    writer.uint(number)
    writer.uint(path.length)
    for (const key of path) writer.string(key)
    valueCodec.write(writer, value)
  }

  removal(replica: string, from: number, to: number): void {
    const last = this.#removed.at(-1) ?? 0
    if (this.#removedOf !== replica || from <= last) this.flush()
    this.#removedOf = replica
    if (from === last + 1 && this.#removed.length > 0) this.#removed.pop()
    else this.#removed.push(from)
    this.#removed.push(to)
  }

  /** Writes the buffered removals. */
  flush(): void {
    const removed = this.#removed
    if (removed.length === 0) return
    const writer = this.#writer
    writer.byte(removed.length === 2 ? REMOVAL : REMOVALS)
    this.#names.write(writer, this.#removedOf)
    if (removed.length > 2) writer.uint(removed.length / 2)
    let last = 0
    for (const number of removed) {
      writer.uint(number - last)
      last = number
    }
    this.#removed = []
  }

  end(): void {
    this.flush()
    this.#writer.byte(END)
  }
}

export function readDots(reader: ByteReader): DotDelta {
  const names = new ReplicaNamesReader()
  const additions: Addition[] = []
  const removals: Removals[] = []
  for (let kind = reader.byte(); kind !== END; kind = reader.byte()) {
    const replica = names.read(reader)
    if (kind === REMOVAL || kind === REMOVALS) {
      const ranges: Range[] = []
      let to = 0
      for (let left = kind === REMOVAL ? 1 : reader.uint(); left > 0; left--) {
        const from = to + numberFrom(reader)
        to = from + reader.uint()
        if (to > Number.MAX_SAFE_INTEGER) throw malformed('a dot out of range')
        ranges.push({ from, to })
      }
      removals.push({ replica, ranges })
    } else if (kind === ADDITION) {
      const number = numberFrom(reader)
      const path: string[] = []
      for (let keys = reader.uint(PATH_MAX); keys > 0; keys--) path.push(readMapKey(reader))
      const value = valueCodec.read(reader)
      additions.push({ replica, number, path, value })
    } else throw malformed(`unknown change kind ${kind}`)
  }
  return { additions, removals }
}

function numberFrom(reader: ByteReader): number {
  const number = reader.uint()
  if (number === 0) throw malformed('dots are counted from 1')
  return number
}

const END = 0
const ADDITION = 1
const REMOVAL = 2
/** The tag for several removal ranges of one replica. */
const REMOVALS = 3
/** The maximum nesting depth of maps. */
const PATH_MAX = 32
