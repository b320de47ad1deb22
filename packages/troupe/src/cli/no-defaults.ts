import { NEWEST_DEFAULTS } from '@troupe/actor/spi'

/** What `troupe dev` and `troupe start` print once for an app without `defaults`. It is no warning: such an app works. */
export const NO_DEFAULTS: string = `app sets no defaults, so it lacks the behavior that the manual assumes. Set defaults: '${NEWEST_DEFAULTS}' in defineApp; docs/upgrading.md#defaults lists what changes`
