import type { CreativeCounts } from '../../shared/serve-view.ts'
import type { OwnMinute } from './creative-stats.ts'

/**
 * What these nodes together have counted at one place in `minute`. Each node keeps a ring of 60 places for a creative,
 * so its place may still hold the minute of an hour ago.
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
  /** Minutes since 1970. */
  readonly minute: number
}

/** The place of a minute in a creative's ring. */
export function placeOf(creativeId: string, minute: number): string {
  return `${creativeId}|${minute % 60}`
}

export function placesOf(creativeId: string): string[] {
  return Array.from({ length: 60 }, (_, minute) => placeOf(creativeId, minute))
}

function creativeIdOf(place: string): string {
  return place.slice(0, place.lastIndexOf('|'))
}
