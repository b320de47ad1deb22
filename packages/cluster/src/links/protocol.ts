import type { Codec } from '@troupe/crdt/wire'

/**
 * A typed channel between the same service on two nodes: membership, heartbeats, replication.
 *
 * Services of the framework speak over protocols, never over refs: the sender is known from the
 * link, which has proven who it is, and what arrives has passed the protocol's schema.
 */
export interface Protocol<T> {
  /** Unique among protocols; part of what both nodes must agree on. */
  readonly name: string
  /**
   * `control` for what must not wait behind messages of users, `large` for messages of more than some
   * ten kilobytes. Order holds within a stream, not between them.
   */
  readonly stream: StreamName
  /** The schema. `payload` carries messages of users inside messages of the framework. */
  codec(payload: Codec<unknown>): Codec<T>
  /** A message that could not be sent for this long is of no use any more. Default: it waits. */
  readonly expiresAfterMs?: number
  /**
   * The sender says it again by itself, so that one that gets lost is counted, but is no dead letter.
   * Default: false.
   */
  readonly isRepeated?: boolean
  /**
   * Whom a message was for, and what it said, when it is lost on its way from one part of a service to
   * another: the dead letter names that. Default: the message itself, for nobody at the other address.
   */
  lostAs?(message: T): { readonly path: string; readonly message: unknown } | undefined
  /**
   * Goes ahead of everything that waits, and is not counted against the bounds of a queue: for small
   * messages that are of use only now, like heartbeats. Needs `expiresAfterMs`. Default: false.
   */
  readonly isUrgent?: boolean
  /** Rewrites each encoded message for a link that lacks `feature`. */
  readonly fallback?: { readonly feature: FeatureName; rewrite(bytes: Uint8Array): Uint8Array }
}

/** Each is a link of its own, so that what is slow on one delays nothing on another. */
export type StreamName = 'control' | 'ordinary' | 'large'
/** The order is part of the protocol. */
export const STREAM_NAMES: readonly StreamName[] = ['control', 'ordinary', 'large']

/**
 * Optional abilities of the protocol; a node offers them as bits of one number in its handshake, and a
 * link uses those that both its ends have. Bits are never used again for something else.
 */
export type FeatureName =
  | 'MessageContext'
  | 'FrameMac'
  | 'Receipts'
  | 'ValueLayouts'
  | 'EntityRows'
  | 'ClientSessions'
  | 'ReplicaAges'
  | 'SingletonBacklog'
  | 'SpentIds'
export const FEATURES: Readonly<Record<FeatureName, number>> = {
  /** Frames may carry context (of tracing) beside a message. */
  MessageContext: 0b1,
  /** Frames after the handshake end in a MAC; only with a secret and without TLS. See FrameSealer. */
  FrameMac: 0b10,
  /** The accepting end says every few seconds how many messages have come. See LinkPulse. */
  Receipts: 0b100,
  /** Replicated changes may end in the layout of their values: Buffers, property order. */
  ValueLayouts: 0b1000,
  /** The node reads entity rows (entity record format 2). Changes nothing on the link. */
  EntityRows: 0b1_0000,
  /** The node reads the sessions of clients in an entity's record. Changes nothing on the link. */
  ClientSessions: 0b10_0000,
  /** The replicator passes on the ages of uses, deletions and departures. */
  ReplicaAges: 0b100_0000,
  /** The node passes on the unhandled messages of a singleton, and accepts them. */
  SingletonBacklog: 0b1000_0000,
  /** The replicator drops the ids of departed replicas from single values. */
  SpentIds: 0b1_0000_0000,
}

/** All that this version can do, but those. */
export function featuresWithout(disabled: readonly FeatureName[]): number {
  let bits = 0
  for (const name of Object.keys(FEATURES) as FeatureName[]) {
    if (!disabled.includes(name)) bits |= FEATURES[name]
  }
  return bits
}

/** The bits of both; bits beyond the 31 that this version knows of belong to later ones. */
export function commonFeatures(a: number, b: number): number {
  return (a % FEATURE_LIMIT) & (b % FEATURE_LIMIT)
}

const FEATURE_LIMIT = 2 ** 31

/** Largest frame that is taken from a link. Who sends a larger one breaks the protocol. */
export const FRAME_BYTES_MAX: number = 4 * 1_024 * 1_024
/** Of that, for targets and records that are told beside the messages of a frame. */
export const ROOM_FOR_NAMES: number = 512 * 1_024
/** Largest frame of a peer that has not proven yet who it is. */
export const HANDSHAKE_FRAME_BYTES_MAX = 1_024
/** Frames a dialling peer sends before it has proven who it is: Hello and Proof. */
export const HANDSHAKE_FRAMES = 2

/** What a node says to one that was removed from its cluster. Part of the protocol: who hears it stops. */
export const REMOVED = 'this incarnation was removed from the cluster; restart it'
/** The same for one that has left in good order: nothing it has to act upon. */
export const LEFT = 'this incarnation has left the cluster'
