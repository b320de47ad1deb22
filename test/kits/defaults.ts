/** The `defaults` that new apps set. A test of an older behavior passes its own, or `defaults: undefined`. */
export const NEWEST_DEFAULTS = '0.11'

/** Adds the newest `defaults` to options that have no such key. */
export function withNewest<Options extends object>(options?: Options): Options {
  return { defaults: NEWEST_DEFAULTS, ...options } as Options
}
