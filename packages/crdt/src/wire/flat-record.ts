import type { ByteWriter } from './byte-writer.ts'
import type { ObjectNames } from './object-names.ts'
import { writeScalar } from './scalar.ts'
import { FLOAT, INTEGER, OBJECT_LIKE, STRING } from './value-kinds.ts'

/**
 * Writes `data` as a record like the one at `place`, if it has just the same names in the same order and no
 * object among its values, and its strings end before `end`. False: it has not, and nothing was written.
 *
 * Data of users comes down to many small records of numbers and short texts. One loop with hardly a call in it
 * writes them in place; what is rare goes the general way.
 */
export function writeFlatRecord(
  writer: ByteWriter,
  data: object,
  names: ObjectNames,
  place: number,
  end: number,
): boolean {
  const { own } = names
  const count = own.length
  if (count > NAMES_MAX) return false
  // A new list each time, with places for what most records have: when one that is old takes young values, the
  // engine has to note each of them for its garbage collector.
  const values: unknown[] = [NONE, NONE, NONE, NONE, NONE, NONE, NONE, NONE]
  let found = 0
  let room = end - writer.length
  for (const name in data) {
    if (name !== own[found]) return false
    const item = (data as Record<string, unknown>)[name]
    if (item === undefined || (typeof item === 'object' && item !== null)) return false
    if (typeof item === 'string' && (room -= item.length) < 0) return false
    values[found++] = item
  }
  if (found !== count) return false

  const { places } = names.written
  writer.byteAndSmallUint(OBJECT_LIKE, place)
  let buffer = writer.room(count * VALUE_BYTES_MAX)
  let at = writer.length
  for (let index = 0; index < count; index++) {
    const item = values[places[index] as number]
    const start = at
    if (typeof item === 'string') {
      const { length } = item
      if (length <= TEXT_MAX) {
        buffer[at++] = STRING
        buffer[at++] = length
        let all = 0
        for (let i = 0; i < length; i++) {
          const code = item.charCodeAt(i)
          all |= code
          buffer[at++] = code
        }
        if (all <= 0x7f) continue
      }
    } else if (typeof item === 'number') {
      if (item >= 0 && Number.isSafeInteger(item) && !Object.is(item, -0)) {
        buffer[at++] = INTEGER
        let rest = item
        if (rest > 0x7fffffff) {
          // As in `ByteWriter.uint`: from here on all is done with whole numbers.
          const high = Math.floor(rest / 0x1000_0000)
          const low = rest - high * 0x1000_0000
          buffer[at++] = (low & 0x7f) | 0x80
          buffer[at++] = ((low >>> 7) & 0x7f) | 0x80
          buffer[at++] = ((low >>> 14) & 0x7f) | 0x80
          buffer[at++] = (low >>> 21) | 0x80
          rest = high
        }
        while (rest > 0x7f) {
          buffer[at++] = (rest & 0x7f) | 0x80
          rest >>>= 7
        }
        buffer[at++] = rest
        continue
      }
      if (Math.floor(item) !== item && !Number.isNaN(item)) {
        buffer[at] = FLOAT
        writer.dataView.setFloat64(at + 1, item)
        at += 9
        continue
      }
    }
    writer.writtenTo(start)
    writeScalar(writer, item)
    buffer = writer.room((count - index) * VALUE_BYTES_MAX)
    at = writer.length
  }
  writer.writtenTo(at)
  return true
}

const NONE = undefined
/** Records with more names go the general way. */
const NAMES_MAX = 32
/** Longer texts are left to the encoder of the engine. */
const TEXT_MAX = 64
const VALUE_BYTES_MAX = 2 + TEXT_MAX
