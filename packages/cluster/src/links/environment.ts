import type { ActorRef, Logger, Network, Platform } from '@troupe/actor'
import type { RateLimitedLog } from '@troupe/actor/spi'
import type { UniqueAddress } from '../node-address.ts'
import type { Identity } from '../security/handshake.ts'
import type { RefTranslator } from '../serialization/payload-codec.ts'
import type { LinkCounters } from './link-counters.ts'
import type { LinkEvent } from './link-events.ts'
import type { LinkSettings } from './link-settings.ts'
import type { Quarantine } from './quarantine.ts'

/** The dependencies shared by all links of a node. `Remoting` creates them. */
export interface LinkEnvironment {
  readonly platform: Platform
  readonly network: Network
  readonly identity: Identity
  readonly settings: LinkSettings
  readonly log: Logger
  /** A rate-limited log, for lines that each message or connection could repeat. */
  readonly rateLimitedLog: RateLimitedLog
  readonly counters: LinkCounters
  readonly quarantine: Quarantine
  translator(peer: UniqueAddress): RefTranslator
  /** Translates refs in queued messages, which are encoded before the peer is known and decoded locally. */
  readonly queueTranslator: RefTranslator
  /** Reports a lost message as a dead letter, and counts it under `reason`. */
  drop(message: unknown, recipient: ActorRef<never>, reason: string): void
  /** Counts lost messages without creating dead letters. */
  count(reason: string, messages: number): void
  /** Reports an event to the event stream and to `Remoting`. */
  publish(event: LinkEvent): void
}

/** Counts and logs a refused connection. */
export function reportRefusedLink(env: LinkEnvironment, remote: string, reason: string): void {
  env.counters.linksRefused++
  env.rateLimitedLog.warn({ remote, reason }, 'link refused')
}
