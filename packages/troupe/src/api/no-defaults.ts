import { NEWEST_DEFAULTS } from '@troupe/actor/spi'
import type { App } from './app.ts'

/** Returns what `troupe dev` and `troupe start` print once for an app without `defaults`. Such an app works. */
export function defaultsNotice({ defaults }: App): string | undefined {
  if (defaults !== undefined) return undefined
  return `app sets no defaults, so it lacks the behavior that the manual assumes. Set defaults: '${NEWEST_DEFAULTS}' in defineApp; docs/upgrading.md#defaults lists what changes`
}
