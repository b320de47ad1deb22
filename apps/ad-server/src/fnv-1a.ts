/**
 * Returns the unsigned 32-bit FNV-1a hash (Fowler, Noll, Vo) of the UTF-8 bytes of `text`.
 *
 * Its low bits differ even between `creative-1` and `creative-2`, so similar ids spread over the index buckets.
 */
export function fnv1a32(text: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i)
    if (unit >= 0x80) return overBytes(text)
    hash = Math.imul(hash ^ unit, 0x01000193)
  }
  return hash >>> 0
}

/** Hashes the UTF-8 bytes of `text`. Ids are nearly always ASCII, so only the others pay for an encoder. */
function overBytes(text: string): number {
  let hash = 0x811c9dc5
  for (const byte of new TextEncoder().encode(text)) hash = Math.imul(hash ^ byte, 0x01000193)
  return hash >>> 0
}
