import { ByteReader } from './byte-reader.ts'
import { ByteWriter } from './byte-writer.ts'
import { malformed } from './wire-error.ts'

/** Encodes and decodes one type. `read` validates its result against the schema. */
export interface Codec<T> {
  /** Encodes a value. Throws a `WireError` (`NOT_ENCODABLE`) if it violates the schema. */
  write(writer: ByteWriter, value: T): void
  /** Decodes a value. Throws a `WireError` (`MALFORMED`) for invalid bytes. */
  read(reader: ByteReader): T
}

/** Encodes a value into a new byte array. */
export function encode<T>(codec: Codec<T>, value: T): Uint8Array {
  const writer = spare ?? new ByteWriter()
  spare = undefined
  try {
    codec.write(writer, value)
    return writer.finish()
  } finally {
    writer.reset()
    if (writer.capacity <= SPARE_BYTES_MAX) spare = writer
  }
}

/** Decodes a value. Throws `MALFORMED` if bytes are left over. */
export function decode<T>(codec: Codec<T>, bytes: Uint8Array): T {
  const reader = new ByteReader(bytes)
  const value = codec.read(reader)
  if (reader.remaining > 0) throw malformed(`${reader.remaining} bytes too many`)
  return value
}

// A writer that `encode` reuses; undefined while in use.
let spare: ByteWriter | undefined
const SPARE_BYTES_MAX = 65_536
