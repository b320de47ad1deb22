/** Derives the values of `self.uuid()`, so that each run of one call gets the same ones. */
import type { Platform } from '@troupe/actor'
import { createHmac } from 'node:crypto'

/** Returns the UUID for `seed`, in the form of version 4. Callers can choose a seed, but do not know `secret`. */
export function uuidOf(secret: string, seed: string): string {
  const bytes = createHmac('sha256', secret).update(seed).digest().subarray(0, 16)
  bytes[6] = (bytes.readUInt8(6) & 0x0f) | 0x40
  bytes[8] = (bytes.readUInt8(8) & 0x3f) | 0x80
  return bytes.toString('hex').replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
}

/** Returns the secret for nodes that share neither a store's `identity` nor a cluster secret. */
export function secretOfProcess({ random }: Platform): string {
  return (processSecret ??= random.bytes(32).toHex())
}

let processSecret: string | undefined
