import type { ActorRef, Logger, Network, Platform } from '@troupe/actor'
import type { SparingLog } from '@troupe/actor/spi'
import type { UniqueAddress } from '../node-address.ts'
import type { Identity } from '../security/handshake.ts'
import type { RefTranslator } from '../serialization/payload-codec.ts'
import type { LinkCounters } from './link-counters.ts'
import type { LinkEvent } from './link-events.ts'
import type { LinkSettings } from './link-settings.ts'
import type { Quarantine } from './quarantine.ts'

/** What all links of a node share. `Remoting` creates it. */
export interface LinkEnvironment {
  readonly platform: Platform
  readonly network: Network
  readonly identity: Identity
  readonly settings: LinkSettings
  readonly log: Logger
  /** For lines that each message or connection could repeat. */
  readonly sparingLog: SparingLog
  readonly counters: LinkCounters
  readonly quarantine: Quarantine
  translator(peer: UniqueAddress): RefTranslator
  /** For messages that wait: encoded before the peer is known, and decoded on this node. */
  readonly homeTranslator: RefTranslator
  /** A message that is lost becomes a dead letter, and counts under its reason. */
  drop(message: unknown, recipient: ActorRef<never>, reason: string): void
  /** Lost messages of which nothing but the number is worth keeping. */
  count(reason: string, messages: number): void
  /** Reports an event to the event stream and to `Remoting`. */
  publish(event: LinkEvent): void
}

/** Counts and logs a connection that was turned away. */
export function linkRefused(env: LinkEnvironment, remote: string, reason: string): void {
  env.counters.linksRefused++
  env.sparingLog.warn({ remote, reason }, 'link refused')
}
