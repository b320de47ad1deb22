import { ShardingError } from './errors.ts'

/** Identifies a group of entities that move together. Ranges from 0 to the shard count minus 1. */
export type ShardId = number

/**
 * Returns an entity's shard under the default `shardBy` and `spread`. For a given shard count, the result is the same
 * on all nodes, and never changes.
 */
export function shardOf(entityId: string, shards: number): ShardId {
  const hash = hashOf(entityId)
  // Mix in the high bits, because FNV's low bits are weak, and `shards` is rarely prime.
  return ((hash ^ (hash >>> 15)) >>> 0) % shards
}

/** Returns an entity's shard, or undefined if the application's `shardBy` throws. */
export function tryShardOf(
  type: { readonly shardOf: typeof shardOf },
  entityId: string,
  shards: number,
): ShardId | undefined {
  try {
    return type.shardOf(entityId, shards)
  } catch {
    return undefined
  }
}

/** Computes the 32-bit FNV-1a hash of the UTF-16 code units. */
export function hashOf(text: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  return hash
}

/** Whether the string is a valid entity id. */
export function isEntityId(entityId: string): boolean {
  return entityId.length > 0 && entityId.length <= ENTITY_ID_MAX && hasValidCharacters(entityId)
}

/** Throws INVALID_ENTITY_ID for an invalid id. Checks its type too, since ids often come from unvalidated requests. */
export function checkEntityId(entityId: unknown): void {
  const isText = typeof entityId === 'string'
  if (isText && isEntityId(entityId)) return
  throw new ShardingError(
    'INVALID_ENTITY_ID',
    `an entity id must be a string of 1 to ${ENTITY_ID_MAX} characters, without control characters and half ` +
      `surrogate pairs, got ${isText ? JSON.stringify(entityId.slice(0, 80)) : `a value of type ${typeof entityId}`}`,
  )
}

/**
 * Rejects control characters below U+0020, and lone surrogates. Encoding would alter a lone surrogate, and so address a
 * different entity.
 */
function hasValidCharacters(text: string): boolean {
  for (let i = 0; i < text.length; i++) {
    const code = text.codePointAt(i) ?? 0
    if (code < 0x20 || (code >= 0xd800 && code <= 0xdfff)) return false
    if (code > 0xffff) i++
  }
  return true
}

export const ENTITY_ID_MAX = 256

/**
 * Returns the partition that Kafka's Java client assigns to this key: the 32-bit MurmurHash2 of its UTF-8 bytes,
 * without the sign bit, modulo `partitions`.
 */
export function kafkaPartitionOf(key: string, partitions: number): number {
  return (murmur2(new TextEncoder().encode(key)) & 0x7fffffff) % partitions
}

/** MurmurHash2 (Austin Appleby), 32 bit, with the seed that Kafka uses. */
export function murmur2(bytes: Uint8Array): number {
  const { length } = bytes
  const view = new DataView(bytes.buffer, bytes.byteOffset, length)
  const whole = length & ~3
  let hash = 0x9747b28c ^ length
  for (let at = 0; at < whole; at += 4) {
    const word = Math.imul(view.getInt32(at, true), MURMUR)
    hash = Math.imul(hash, MURMUR) ^ Math.imul(word ^ (word >>> 24), MURMUR)
  }
  if (whole < length) {
    let rest = 0
    for (let at = length - 1; at >= whole; at--) rest = (rest << 8) | view.getUint8(at)
    hash = Math.imul(hash ^ rest, MURMUR)
  }
  hash = Math.imul(hash ^ (hash >>> 13), MURMUR)
  return hash ^ (hash >>> 15)
}

const MURMUR = 0x5bd1e995
