import type { ActorContext, Logger } from '@troupe/actor'
import type { ClusterEvent } from '../cluster-events.ts'
import type { LocalNode } from '../local-node.ts'
import type { UniqueAddress } from '../node-address.ts'
import type { Remoting } from '../remote/remoting.ts'
import type { ClusterSettings } from '../settings.ts'
import type { Membership, MembershipEffect } from './membership.ts'

/**
 * The state and operations that the membership actor shares with its drivers: joining, heartbeats, downing and fencing.
 */
export interface MembershipEnvironment {
  readonly self: UniqueAddress
  readonly settings: ClusterSettings
  readonly log: Logger
  readonly context: Pick<ActorContext<DriverMessage>, 'self' | 'pipeToSelf'>
  readonly remoting: Remoting
  readonly node: LocalNode
  /** Replaced once, before joining, when the application's version is known. */
  readonly membership: Membership
  /** Milliseconds on the liveness clock. */
  now(): number
  wallMs(): number
  /** Executes the effects returned by a `membership` method. */
  perform(effects: readonly MembershipEffect[]): void
  /** Logs the events and sends them to subscribers. */
  publish(events: readonly ClusterEvent[]): void
}

/** Replies that arrive outside the actor's turn, and pass through its mailbox. */
export type DriverMessage =
  | { readonly type: 'HeartbeatAnswered'; readonly by: UniqueAddress; readonly at: number }
  | { readonly type: 'LeaseAnswered'; readonly resume: () => void }
