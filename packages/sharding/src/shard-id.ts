import { ShardingError } from './errors.ts'

/** A group of entities that lives and moves together: 0 to the number of shards - 1. */
export type ShardId = number

/** The shard of an entity: the same on every node, for ever, as long as the number of shards stays. */
export function shardOf(entityId: string, shards: number): ShardId {
  const hash = hashOf(entityId)
  // The low bits of FNV are its weakest, and `shards` is rarely prime.
  return ((hash ^ (hash >>> 15)) >>> 0) % shards
}

/** The shard of an entity, or undefined if the application's `shardBy` throws for its id. */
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

/** FNV-1a, 32 bit. */
export function hashOf(text: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  return hash
}

/** Whether there can be an entity of that id. */
export function isEntityId(entityId: string): boolean {
  return entityId.length > 0 && entityId.length <= ENTITY_ID_MAX && isPlainText(entityId)
}

/** Ids come from requests, where the compiler may have taken somebody's word for their type. */
export function checkEntityId(entityId: unknown): void {
  const isText = typeof entityId === 'string'
  if (isText && isEntityId(entityId)) return
  throw new ShardingError(
    'INVALID_ENTITY_ID',
    `an entity id must be a string of 1 to ${ENTITY_ID_MAX} characters, without control characters and half ` +
      `surrogate pairs, got ${isText ? JSON.stringify(entityId.slice(0, 80)) : `a value of type ${typeof entityId}`}`,
  )
}

/** Half a surrogate pair would come out of a link as another text, and so as another entity. */
function isPlainText(text: string): boolean {
  for (const char of text) {
    const code = char.codePointAt(0) ?? 0
    if (code < 0x20 || (code >= 0xd800 && code <= 0xdfff)) return false
  }
  return true
}

export const ENTITY_ID_MAX = 256

/**
 * The partition in which Kafka's own clients put a record with this key, out of so many. Source: the
 * partitioner of the Java client (MurmurHash2, 32 bit, of the key in UTF-8, without its sign).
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
