import { unknownOptionText } from '@troupe/actor/spi'
import { PersistenceError } from './errors.ts'

/** One system's persistence settings. Invalid values throw INVALID_SETTING. */
export interface PersistenceSettings {
  /** The maximum number of concurrent recoveries. Other actors wait, so that a restart cannot overload the store. */
  readonly recoveriesMax: number
  /** The timeout of a recovery, including time in the queue, in milliseconds. */
  readonly recoveryTimeoutMs: number
  /** How long the store may take for one call, in milliseconds. */
  readonly callTimeoutMs: number
  /** The number of consecutive failed calls that opens the store's circuit breaker, so calls fail immediately. */
  readonly failuresMax: number
  /** How long the circuit breaker stays open, in milliseconds. Also the health check interval, even while idle. */
  readonly restMs: number
}

/** The defaults for `Persistence.start`. */
export const defaultPersistenceSettings: PersistenceSettings = {
  recoveriesMax: 50,
  recoveryTimeoutMs: 300_000,
  callTimeoutMs: 10_000,
  failuresMax: 10,
  restMs: 5_000,
}

/** Applies defaults, and rejects invalid values and unknown names. */
export function persistenceSettings(
  overrides: Partial<PersistenceSettings> = {},
): PersistenceSettings {
  const settings = { ...defaultPersistenceSettings, ...overrides }
  for (const [name, value] of Object.entries(settings)) {
    if (!(name in defaultPersistenceSettings))
      refuse(unknownOptionText(name, defaultPersistenceSettings))
    const isCount = name.endsWith('Max')
    const isFine = isCount ? Number.isSafeInteger(value) && value >= 1 : value > 0
    if (!isFine)
      refuse(`${name} must be ${isCount ? 'a whole number >= 1' : '> 0 ms'}, got ${value}`)
  }
  if (settings.recoveryTimeoutMs < settings.callTimeoutMs) {
    refuse('recoveryTimeoutMs must not be less than callTimeoutMs: each recovery is a call')
  }
  return settings
}

function refuse(sentence: string): never {
  throw new PersistenceError('INVALID_SETTING', sentence)
}
