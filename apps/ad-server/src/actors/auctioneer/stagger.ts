import { tieBreak } from './auction.ts'

/**
 * Returns a site's initial delay in whole milliseconds below `intervalMs`, to spread periodic work. It is stable across
 * nodes and restarts, and uncorrelated for similar ids.
 */
export function staggerMs(siteId: string, intervalMs: number): number {
  return tieBreak(siteId, 0) % intervalMs
}
