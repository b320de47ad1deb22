import type { UniqueAddress } from '@troupe/cluster'
import type { AskOrigin } from './region/ask-tracker.ts'
import type { ShardId } from './shard-id.ts'

/** A shard's owner. The epoch increases with every allocation, so a lower one identifies a stale owner. */
export interface ShardHome {
  readonly node: UniqueAddress
  readonly epoch: number
}

/** A message for an entity. */
export interface Envelope {
  readonly shard: ShardId
  readonly entityId: string
  readonly message: unknown
  /** The sender's trace. Not part of the encoded envelope. */
  readonly carried?: unknown
  /** Runs a function in the async context in which the region first handled the message. Not serialized. */
  readonly inContext?: (run: () => void) => void
  /** Set if the message is an ask. Not serialized. */
  readonly ask?: AskOrigin | undefined
  /** Whether an earlier incarnation accepted the message, which exempts it from the mailbox limit. Not serialized. */
  readonly isBacklog?: boolean
}

/** A message between a moving shard's old owner and the other regions; see `HandOffAsks`. */
export type HandOffMessage =
  | { readonly type: 'AsksBuffered'; readonly shard: ShardId; readonly epoch: number }
  /**
   * Tells a possible new owner to buffer the shard's messages until the old owner's unhandled ones arrive, followed by
   * `Drained`.
   */
  | { readonly type: 'BacklogFollows'; readonly shard: ShardId; readonly epoch: number }
  | { readonly type: 'BacklogAwaited'; readonly shard: ShardId; readonly epoch: number }
  | SendAsks

/** Requests the buffered asks that `admission` allows, followed by `Drained`. */
export interface SendAsks {
  readonly type: 'SendAsks'
  readonly shard: ShardId
  readonly epoch: number
  readonly admission: Admission
  readonly busy: readonly string[]
}

/** The state that a region reports to the coordinator. */
export interface Registration {
  /** The region's configured shard count. */
  readonly shards: number
  /** The epoch of each shard that the region hosts. */
  readonly hosted: ReadonlyMap<ShardId, number>
  /** False if the region currently accepts no shards, and only routes. */
  readonly isHosting: boolean
  readonly isLeaving: boolean
  /** The highest coordinator term that the region has seen. */
  readonly term: number
}

export type RegisterMessage = {
  readonly type: 'Register'
  /** The region's start options; see `optionsThatMustMatch`. */
  readonly options: ReadonlyMap<string, string>
} & Registration

/** A message to the coordinator. The link identifies the sender. */
export type RegionMessage =
  | RegisterMessage
  | { readonly type: 'AskHome'; readonly shard: ShardId }
  /** The shard's owner reports that no more messages from node `by` are in flight. */
  | {
      readonly type: 'Drained'
      readonly shard: ShardId
      readonly epoch: number
      readonly by: UniqueAddress
    }
  /** The shard's entities have stopped, and will not restart on the sender in this epoch. */
  | { readonly type: 'ShardStopped'; readonly shard: ShardId; readonly epoch: number }
  | { readonly type: 'Leaving' }
  /** The coordinator of `term` has resigned, and asks the receiver to succeed it. */
  | { readonly type: 'TakeOver'; readonly term: number }
  /** The reply to `TakeOver`, once the successor is coordinating. */
  | { readonly type: 'TookOver'; readonly term: number }
  | StopShards

/**
 * Requests stopping those of `shards` that were allocated in `epoch` or earlier. The first request uses 0, meaning all.
 * It is repeated with the reply's epoch until no shard is left.
 */
export interface StopShards {
  readonly type: 'StopShards'
  /** Identifies the request on the sending node. */
  readonly request: number
  readonly shards: readonly ShardId[]
  readonly epoch: number
}

/** A message from the coordinator to a region. */
export type CoordinatorMessage =
  /** Tells the region to register with `node`, unless it knows a later term. */
  | { readonly type: 'Coordinating'; readonly node: UniqueAddress; readonly term: number }
  /** The sender is about to coordinate, but is still reading the allocations from a majority. */
  | { readonly type: 'NotYet' }
  | { readonly type: 'RegisterAck'; readonly term: number }
  /** Rejects a registration whose shard count differs from the coordinator's `shards`. */
  | { readonly type: 'Refused'; readonly shards: number }
  | { readonly type: 'Home'; readonly shard: ShardId; readonly home: ShardHome }
  /** The owners of many shards, for a newly registered region. */
  | { readonly type: 'Homes'; readonly homes: ReadonlyMap<ShardId, ShardHome> }
  | { readonly type: 'HostShard'; readonly shard: ShardId; readonly epoch: number }
  /** Tells a region to forget the shard's owner, buffer its messages, and send `Drained` to that owner. */
  | { readonly type: 'BeginHandOff'; readonly shard: ShardId; readonly home: ShardHome }
  /** Tells the owner to stop the shard's entities, and reply with `ShardStopped`. */
  | { readonly type: 'HandOff'; readonly shard: ShardId; readonly epoch: number }
  /** Confirms `Leaving`. The region gets no more shards. */
  | { readonly type: 'LeavingAck' }
  /** Tells a leaving region that no host is available, so it need not wait for a handoff. */
  | { readonly type: 'NobodyTakesOver' }
  | StoppingShards

/** The reply to `StopShards`: the shards still running in `epoch` or an earlier one. */
export interface StoppingShards {
  readonly type: 'StoppingShards'
  readonly request: number
  readonly shards: readonly ShardId[]
  readonly epoch: number
}

export type CoordinatorEffect =
  | { readonly type: 'Send'; readonly to: UniqueAddress; readonly message: CoordinatorMessage }
  /** Store the allocation on a majority, then call `onHomeStored` with the same shard and home. */
  | {
      readonly type: 'Persist'
      readonly shard: ShardId
      readonly home: ShardHome | undefined
      readonly epoch: number
    }
  | {
      readonly type: 'Log'
      readonly phrase: string
      readonly fields: object
      /** The monotonic time at which the logged condition ends, if known. */
      readonly until?: number
    }

/** An action that `Region` returns for the region actor to perform. */
export type RegionEffect =
  | { readonly type: 'ToCoordinator'; readonly message: RegionMessage }
  /** Send `Drained` to the shard's owner, after all messages already forwarded to it. */
  | { readonly type: 'TellDrained'; readonly shard: ShardId; readonly home: ShardHome }
  /** Tell a region that it sent messages for a shard that this node does not host. */
  | { readonly type: 'TellNotHere'; readonly to: UniqueAddress; readonly shard: ShardId }
  | { readonly type: 'TellAsksBuffered'; readonly shard: ShardId; readonly home: ShardHome }
  | { readonly type: 'Deliver'; readonly envelope: Envelope }
  | { readonly type: 'Forward'; readonly to: UniqueAddress; readonly envelope: Envelope }
  /**
   * Stop the shard's entities, then call `onShardStopped`. If `isHard`, stop them without handling their queued
   * messages.
   */
  | { readonly type: 'StopEntities'; readonly shard: ShardId; readonly isHard: boolean }
  /** Acquire the shard's lease, then call `onLeaseAcquired`. Call `onLeaseLost` if it is lost later. */
  | { readonly type: 'AcquireLease'; readonly shard: ShardId }
  /** Release the shard's lease, or stop trying to acquire it. */
  | { readonly type: 'ReleaseLease'; readonly shard: ShardId }

/** Traffic between regions: entity messages, and control messages that must stay in order with them. */
export type RegionTraffic =
  | ({ readonly type: 'Envelope' } & Envelope)
  /** Marks the end of the sender's envelopes for a shard that is moving from its owner in `epoch`. */
  | { readonly type: 'Drained'; readonly shard: ShardId; readonly epoch: number }
  /** The sender does not host the shard, so the receiver must ask the coordinator again. */
  | { readonly type: 'NotHere'; readonly shard: ShardId }

/** Selects the buffered asks that a stopping shard serves, besides those from stopping entities; see `AskOrigin`. */
export interface Admission {
  readonly other: boolean
  readonly external: boolean
  /** Message types whose handlers have stalled. If there are any, asks of other types are served too. */
  readonly stalled: readonly string[]
}
