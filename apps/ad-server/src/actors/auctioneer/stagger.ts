import { tieBreak } from './auction.ts'

/**
 * Returns a site's initial delay in whole milliseconds below `intervalMs`, to spread periodic work. The delay is the
 * same on every node and after restarts, and is uncorrelated for similar ids.
 */
export function staggerMs(siteId: string, intervalMs: number): number {
  return tieBreak(siteId, 0) % intervalMs
}
