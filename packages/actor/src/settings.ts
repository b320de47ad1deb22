import { ActorError } from './errors.ts'
import { unknownName } from './system/unknown-name.ts'

/** Settings of one actor system. What cannot work is refused (INVALID_SETTING). */
export interface ActorSettings {
  /** Most messages an actor handles before others get their turn. More is faster, less is fairer. */
  readonly throughput: number
  /** How long actors may run before sockets and timers of the host get their chance, in milliseconds. */
  readonly turnBudgetMs: number
  /** How long an async handler may keep its promise open, in milliseconds. */
  readonly handlerTimeoutMs: number
  /**
   * How long each phase of a coordinated shutdown may take, in milliseconds; those that wait for
   * other nodes or for all actors take twice as long.
   */
  readonly shutdownPhaseTimeoutMs: number
  /** How many dead letters are logged before the log keeps quiet about them. 0: none, Infinity: all. */
  readonly deadLettersLoggedMax: number
  /** How long the log keeps quiet then, but for the first of each type of message, in milliseconds. */
  readonly deadLettersQuietMs: number
  /** Whether dead letters are logged while the system goes down, too. */
  readonly deadLettersLoggedInShutdown: boolean
}

/** What holds unless `ActorSystemOptions.settings` says otherwise. */
export const defaultActorSettings: ActorSettings = {
  throughput: 32,
  turnBudgetMs: 0.2,
  handlerTimeoutMs: 30_000,
  shutdownPhaseTimeoutMs: 5_000,
  deadLettersLoggedMax: 10,
  deadLettersQuietMs: 300_000,
  deadLettersLoggedInShutdown: false,
}

/** Fills in defaults and refuses what cannot work, unknown names included. */
export function actorSettings(overrides: Partial<ActorSettings> = {}): ActorSettings {
  const settings = { ...defaultActorSettings, ...overrides }
  for (const [name, value] of Object.entries(settings)) {
    if (!(name in defaultActorSettings)) refuse(unknownName(name, defaultActorSettings))
    if (name === 'deadLettersLoggedInShutdown') {
      if (typeof value !== 'boolean') refuse(`${name} must be true or false, got ${String(value)}`)
      continue
    }
    const isZeroFine = name === 'deadLettersLoggedMax'
    if (typeof value !== 'number' || !(isZeroFine ? value >= 0 : value > 0)) {
      refuse(`${name} must be a number ${isZeroFine ? '>= 0' : '> 0'}, got ${String(value)}`)
    }
  }
  return settings
}

function refuse(sentence: string): never {
  throw new ActorError('INVALID_SETTING', sentence)
}
