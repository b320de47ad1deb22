import { isUtf8 } from 'node:buffer'

/**
 * Checks whether `bytes` can be embedded unchanged in a JSON line that common tools can read: UTF-8 JSON without line
 * breaks, lone surrogates or deep nesting. Unlike `JSON.parse`, it builds no values.
 */
export function isEmbeddable(bytes: Uint8Array): boolean {
  return valueEnd(bytes, 0, 0) === bytes.length && isUtf8(bytes)
}

/** Skips a value and surrounding whitespace. Like the other `…End` functions, returns the end position or `INVALID`. */
function valueEnd(bytes: Uint8Array, start: number, depth: number): number {
  const at = blanksEnd(bytes, start)
  const first = bytes[at]
  let end: number
  if (first === QUOTE) end = stringEnd(bytes, at)
  else if (first === 0x7b || first === 0x5b) end = membersEnd(bytes, at, depth + 1)
  else if (first === 0x74) end = wordEnd(bytes, at, 'true')
  else if (first === 0x66) end = wordEnd(bytes, at, 'false')
  else if (first === 0x6e) end = wordEnd(bytes, at, 'null')
  else end = numberEnd(bytes, at)
  return end === INVALID ? INVALID : blanksEnd(bytes, end)
}

function membersEnd(bytes: Uint8Array, start: number, depth: number): number {
  if (depth > DEPTH_MAX) return INVALID
  const isObject = bytes[start] === 0x7b
  const closer = isObject ? 0x7d : 0x5d
  let at = blanksEnd(bytes, start + 1)
  if (bytes[at] === closer) return at + 1
  for (;;) {
    if (isObject) {
      if (bytes[at] !== QUOTE || (at = stringEnd(bytes, at)) === INVALID) return INVALID
      at = blanksEnd(bytes, at)
      if (bytes[at++] !== 0x3a) return INVALID
    }
    if ((at = valueEnd(bytes, at, depth)) === INVALID) return INVALID
    if (bytes[at] === closer) return at + 1
    if (bytes[at] !== 0x2c) return INVALID
    at = blanksEnd(bytes, at + 1)
  }
}

function stringEnd(bytes: Uint8Array, start: number): number {
  for (let at = start + 1; at < bytes.length; at++) {
    const byte = bytes[at] as number
    if (byte === QUOTE) return at + 1
    if (byte < 0x20) return INVALID
    if (byte !== 0x5c) continue
    if (SHORT_ESCAPES.includes(bytes[++at] ?? 0)) continue
    const escape = UNICODE_ESCAPE.exec(String.fromCharCode(...bytes.subarray(at, at + 11)))
    if (escape === null) return INVALID
    at += escape[0].length - 1
  }
  return INVALID
}

function numberEnd(bytes: Uint8Array, start: number): number {
  let at = bytes[start] === 0x2d ? start + 1 : start
  at = bytes[at] === 0x30 ? at + 1 : digitsEnd(bytes, at)
  if (at !== INVALID && bytes[at] === 0x2e) at = digitsEnd(bytes, at + 1)
  if (at === INVALID || (bytes[at] !== 0x65 && bytes[at] !== 0x45)) return at
  return digitsEnd(bytes, bytes[at + 1] === 0x2b || bytes[at + 1] === 0x2d ? at + 2 : at + 1)
}

function digitsEnd(bytes: Uint8Array, start: number): number {
  let at = start
  while (at < bytes.length && (bytes[at] as number) >= 0x30 && (bytes[at] as number) <= 0x39) at++
  return at > start ? at : INVALID
}

function wordEnd(bytes: Uint8Array, start: number, word: string): number {
  for (let i = 1; i < word.length; i++) if (bytes[start + i] !== word.charCodeAt(i)) return INVALID
  return start + word.length
}

function blanksEnd(bytes: Uint8Array, start: number): number {
  let at = start
  while (at < bytes.length && (bytes[at] === 0x20 || bytes[at] === 0x09)) at++
  return at
}

const INVALID = -1
const QUOTE = 0x22
const SHORT_ESCAPES = [...Buffer.from('"\\/bfnrt')]
const UNICODE_ESCAPE =
  /^u(?:[dD][89abAB][\da-fA-F]{2}\\u[dD][c-fC-F][\da-fA-F]{2}|(?![dD][89a-fA-F])[\da-fA-F]{4})/
/** The nesting limit. Keeps exports readable by jq 1.6, which allows 256 levels and counts an object as two. */
const DEPTH_MAX = 100
