import { ActorError } from '../base/errors.ts'
import { unknownOptionText } from '../base/unknown-name.ts'

/** Settings of one actor system. Invalid values throw INVALID_SETTING. */
export interface ActorSettings {
  /** The maximum number of messages that an actor handles before others run. Higher is faster, lower is fairer. */
  readonly throughput: number
  /** How long actors may run before yielding to I/O and timers, in milliseconds. */
  readonly turnBudgetMs: number
  /** The timeout of an async handler, in milliseconds. */
  readonly handlerTimeoutMs: number
  /**
   * The timeout of each shutdown phase, in milliseconds. It is doubled for phases that wait for other nodes or all
   * actors.
   */
  readonly shutdownPhaseTimeoutMs: number
  /** How many dead letters are logged before their logging pauses. 0: none, Infinity: all. */
  readonly deadLettersLoggedMax: number
  /** How long dead letter logging pauses, in milliseconds. The first message of each type is still logged. */
  readonly deadLettersQuietMs: number
  /** Whether dead letters are also logged during shutdown. */
  readonly deadLettersLoggedInShutdown: boolean
}

/** The defaults for `ActorSystemOptions.settings`. */
export const defaultActorSettings: ActorSettings = {
  throughput: 32,
  turnBudgetMs: 0.2,
  handlerTimeoutMs: 30_000,
  shutdownPhaseTimeoutMs: 5_000,
  deadLettersLoggedMax: 10,
  deadLettersQuietMs: 300_000,
  deadLettersLoggedInShutdown: false,
}

/** Applies defaults, and rejects invalid values and unknown names. */
export function actorSettings(overrides: Partial<ActorSettings> = {}): ActorSettings {
  const settings = { ...defaultActorSettings, ...overrides }
  for (const [name, value] of Object.entries(settings)) {
    if (!(name in defaultActorSettings))
      throwInvalidSetting(unknownOptionText(name, defaultActorSettings))
    if (name === 'deadLettersLoggedInShutdown') {
      if (typeof value !== 'boolean')
        throwInvalidSetting(`${name} must be true or false, got ${String(value)}`)
      continue
    }
    const isZeroFine = name === 'deadLettersLoggedMax'
    if (typeof value !== 'number' || !(isZeroFine ? value >= 0 : value > 0)) {
      throwInvalidSetting(
        `${name} must be a number ${isZeroFine ? '>= 0' : '> 0'}, got ${String(value)}`,
      )
    }
  }
  return settings
}

function throwInvalidSetting(sentence: string): never {
  throw new ActorError('INVALID_SETTING', sentence)
}
