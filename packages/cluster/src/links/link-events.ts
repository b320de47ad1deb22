import { type EventKind, eventKind } from '@troupe/actor'
import type { UniqueAddress } from '../node-address.ts'
import type { StreamName } from './protocol.ts'

/** An event about a node's links, published on `system.eventStream`. */
export type LinkEvent =
  /** An outbound link has opened. */
  | { readonly type: 'LinkOpened'; readonly node: UniqueAddress; readonly stream: StreamName }
  /** An outbound link has closed. Messages in flight may be lost. */
  | {
      readonly type: 'LinkClosed'
      readonly node: UniqueAddress
      readonly stream: StreamName
      readonly reason: string
    }
  /** Messages to `address` were lost. Published at most once a second per reason. */
  | {
      readonly type: 'MessagesDropped'
      readonly address: string
      readonly reason: string
      readonly messages: number
    }
  /**
   * All communication with this incarnation has ended permanently. With `isHarmful`, it is notified and shuts down;
   * otherwise it has left gracefully.
   */
  | {
      readonly type: 'NodeQuarantined'
      readonly node: UniqueAddress
      readonly reason: string
      readonly isHarmful: boolean
    }
  /** `by` has quarantined this node. */
  | { readonly type: 'ThisNodeQuarantined'; readonly by: UniqueAddress }

/** The event kind for subscribing to {@link LinkEvent}s. */
export const LinkEvents: EventKind<LinkEvent> = eventKind('LinkEvent')
