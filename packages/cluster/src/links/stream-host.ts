import type { ActorRef, Link, Logger, Platform } from '@troupe/actor'
import type { UniqueAddress } from '../node-address.ts'
import type { Identity } from '../security/handshake.ts'
import type { LinkSettings } from './link-settings.ts'
import type { RefTranslator } from '../serialization/payload-codec.ts'
import type { Protocol, StreamName } from './protocol.ts'
import type { DeadRef } from '../remote/remote-ref.ts'

/** What streams of one node share. */
export interface StreamHost {
  readonly platform: Platform
  readonly log: Logger
  readonly identity: Identity
  readonly settings: LinkSettings
  connect(host: string, port: number, handlers: Parameters<ConnectFn>[2]): Link
  translator(peer: UniqueAddress): RefTranslator
  /** For messages that wait: written for whoever will be the peer, and read back at home. */
  readonly homeTranslator: RefTranslator
  isQuarantined(node: UniqueAddress): boolean
  /** A message that is lost becomes a dead letter, and counts under its reason. */
  drop(message: unknown, recipient: ActorRef<never>, reason: string): void
  /** Lost messages of which nothing but the number is worth keeping. */
  count(reason: string, messages: number): void
  /** Writes to the log, not without end. */
  warn(fields: object, phrase: string): void
  sent(bytes: number, messages: number): void
  opened(peer: UniqueAddress, stream: StreamName): void
  lost(peer: UniqueAddress, stream: StreamName, reason: string): void
  /** `peer` says that it, and so its cluster, has removed us. */
  toldRemoved(peer: UniqueAddress): void
}
type ConnectFn = NonNullable<Platform['network']>['connect']

/** How one stream to an address is doing. */
export interface StreamSnapshot {
  /** Which of the streams. */
  readonly name: StreamName
  /** `Pausing`: the last attempt to open a link has failed or its link has broken; see `failure`. */
  readonly state: 'Idle' | 'Dialling' | 'Open' | 'Pausing' | 'Closed'
  /** Messages that wait for a link to open or to take more. */
  readonly queued: number
  /** Bytes of those. */
  readonly queuedBytes: number
  /** Bytes handed to the link that the host has not taken yet. */
  readonly bufferedBytes: number
  /** Messages handed to links so far. */
  readonly messagesSent: number
  /** Bytes of their frames. */
  readonly bytesSent: number
  /** Why there is no link, as far as is known. */
  readonly failure: string | undefined
}

/** A message of a service. */
export interface Post {
  readonly kind: 'Post'
  readonly protocol: Protocol<unknown>
  readonly message: unknown
  /** The incarnation it is meant for; undefined: whoever is at the address. */
  readonly uid: string | undefined
  /** Trace context that travels beside the message. */
  readonly context?: Uint8Array | undefined
  readonly recipient: DeadRef
  readonly postedAt: number
  /** Kept elsewhere until it is acknowledged: not bounded here, and never lost by being dropped here. */
  readonly isReliable: boolean
}

/** Counts a message of a service that is lost; unless it is said again anyway, under the name of whom it was for. */
export function dropPost(
  host: Pick<StreamHost, 'drop' | 'count'>,
  { protocol, recipient }: Pick<Post, 'protocol' | 'recipient'>,
  message: unknown,
  reason: string,
): void {
  if (protocol.isRepeated === true) {
    host.count(reason, 1)
    return
  }
  const lost = message === undefined ? undefined : protocol.lostAs?.(message)
  if (lost === undefined) host.drop(message, recipient, reason)
  else host.drop(lost.message, recipient.at(lost.path), reason)
}
