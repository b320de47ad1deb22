// WTF-8 is UTF-8 that also encodes lone surrogates, which a string has after it was cut inside an emoji.
// Both have the same length, because UTF-8 writes a three-byte replacement character for each.

/** Writes `text` at `start`. There must be room for `Buffer.byteLength(text)` bytes. */
export function writeWtf8(text: string, into: Buffer, start: number): void {
  into.write(text, start)
  if ((text as string & { isWellFormed(): boolean }).isWellFormed()) return
  let at = start
  let from = 0
  for (const { index } of text.matchAll(/\p{Surrogate}/gu)) {
    const code = text.charCodeAt(index)
    at += Buffer.byteLength(text.slice(from, index))
    into[at++] = 0xed
    into[at++] = 0x80 | ((code >> 6) & 0x3f)
    into[at++] = 0x80 | (code & 0x3f)
    from = index + 1
  }
}

export function readWtf8(bytes: Buffer, start: number, end: number): string {
  const whole = bytes.toString('utf8', start, end)
  if (!whole.includes('\ufffd')) return whole
  let text = ''
  let from = start
  for (let at = start; at + 2 < end; at++) {
    const rest = bytes[at] === 0xed ? bytes.readUInt16BE(at + 1) : 0
    if ((rest & 0xe0c0) !== 0xa080) continue
    text += bytes.toString('utf8', from, at)
    text += String.fromCharCode(0xd000 | ((rest >> 2) & 0xfc0) | (rest & 0x3f))
    from = at + 3
  }
  return text + bytes.toString('utf8', from, end)
}
