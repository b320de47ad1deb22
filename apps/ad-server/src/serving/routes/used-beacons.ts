import { hash } from 'node:crypto'
import { shared } from '../table/shared-memory.ts'
import type { BeaconEvent } from './beacon-token.ts'

/**
 * Hashes of roughly the last 500,000 impression beacons, and as many click beacons. The main and serving threads share
 * them to detect a beacon that is sent twice.
 */
export type UsedBeacons = Readonly<Record<BeaconEvent, Int32Array>>

export function usedBeacons(): UsedBeacons {
  return {
    impression: shared(Int32Array, BUCKETS * WAYS),
    click: shared(Int32Array, BUCKETS * WAYS),
  }
}

/**
 * Records a beacon, and returns whether it is new. If two threads record the same beacon at once, the atomic swaps
 * ensure that only one sees it as new. Hash collisions make about one new beacon in 100 million look like a replay.
 */
export function isFirstUse(used: Int32Array, requestId: string): boolean {
  const digest = hash('sha256', requestId, 'buffer')
  const first = (digest.readUInt16LE(4) % BUCKETS) * WAYS
  // Avoid 0, which marks an empty entry.
  const fingerprint = digest.readInt32LE(0) || 1
  let moved = fingerprint
  for (let at = first; at < first + WAYS && moved !== 0; at++) {
    moved = Atomics.exchange(used, at, moved)
    if (moved === fingerprint) return false
  }
  return true
}

const BUCKETS = 16_384
const WAYS = 32
