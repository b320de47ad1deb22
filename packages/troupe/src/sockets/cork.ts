import type { Writable } from 'node:stream'

/** Buffers writes to `stream` until `process.nextTick`, to flush them in one system call. */
export function corkBriefly(stream: Writable): void {
  if (stream.writableCorked > 0) return
  stream.cork()
  process.nextTick(() => stream.uncork())
}
