import type { CreativeCounts } from '../../shared/serve-view.ts'
import type { OwnMinute } from './creative-stats.ts'

/**
 * Sums one creative's counts over the maps in `nodes`, for the period that starts at `minute`. `place` is the map key
 * from `placeOf`. The same key is reused every hour, so entries with a different `minute` are skipped.
 */
export function sumAt(
  place: string,
  minute: number,
  nodes: Iterable<{ get(place: string): MinuteCounts | undefined }>,
): OwnMinute {
  let [impressions, clicks] = [0, 0]
  for (const node of nodes) {
    const counts = node.get(place)
    if (counts?.minute !== minute) continue
    impressions += counts.impressions
    clicks += counts.clicks
  }
  return { creativeId: creativeIdOf(place), minute, impressions, clicks }
}

export interface MinuteCounts extends CreativeCounts {
  /** The period's start, in minutes since 1970. */
  readonly minute: number
}

/** Returns the map key for a creative's counts in the period that starts at `minute`. Keys repeat hourly. */
export function placeOf(creativeId: string, minute: number): string {
  return `${creativeId}|${minute % 60}`
}

export function placesOf(creativeId: string): string[] {
  return Array.from({ length: 60 }, (_, minute) => placeOf(creativeId, minute))
}

function creativeIdOf(place: string): string {
  return place.slice(0, place.lastIndexOf('|'))
}
