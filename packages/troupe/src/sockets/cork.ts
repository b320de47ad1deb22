import type { Writable } from 'node:stream'

/** Collects what is written to `stream` until the pending microtasks have run, and writes it with one system call. */
export function corkBriefly(stream: Writable): void {
  if (stream.writableCorked > 0) return
  stream.cork()
  process.nextTick(() => stream.uncork())
}
