import type { UniqueAddress } from '@troupe/cluster'
import type { AskOrigin } from './region/ask-tracker.ts'
import type { ShardId } from './shard-id.ts'

/** Where a shard lives. The epoch rises with every move: an owner with a lower one is an old owner. */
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
  /** Set if the message is an ask. Not encoded either. */
  readonly ask?: AskOrigin | undefined
  /** An earlier incarnation has accepted it, so a full mailbox does not refuse it. Not encoded either. */
  readonly isBacklog?: boolean
}

/** Between the old owner of a moving shard and the other regions: see `HandOffAsks`. */
export type HandOffMessage =
  | { readonly type: 'AsksBuffered'; readonly shard: ShardId; readonly epoch: number }
  /** If you get this shard, buffer its messages until my backlog has arrived, followed by `Drained`. */
  | { readonly type: 'BacklogFollows'; readonly shard: ShardId; readonly epoch: number }
  | { readonly type: 'BacklogAwaited'; readonly shard: ShardId; readonly epoch: number }
  /** Send the asks that `admits` selects, then `Drained`. */
  | {
      readonly type: 'SendAsks'
      readonly shard: ShardId
      readonly epoch: number
      readonly admission: Admission
      readonly busy: readonly string[]
    }

/** What a region says of itself. */
export interface Registration {
  /** How many shards it believes the type to have. */
  readonly shards: number
  /** What it hosts, and in which epoch. */
  readonly hosted: ReadonlyMap<ShardId, number>
  /** False when the node only sends to entities. */
  readonly isHosting: boolean
  readonly isLeaving: boolean
  /** The highest term of a coordinator that it has heard of. */
  readonly term: number
}

export type RegisterMessage = {
  readonly type: 'Register'
  /** How the type was started there: see `commonOptions`. */
  readonly options: ReadonlyMap<string, string>
} & Registration

/** What a region tells the coordinator. The sender is known from the link. */
export type RegionMessage =
  | RegisterMessage
  | { readonly type: 'AskHome'; readonly shard: ShardId }
  /** Nothing of node `by` is under way any more to the shard, which lives here. */
  | {
      readonly type: 'Drained'
      readonly shard: ShardId
      readonly epoch: number
      readonly by: UniqueAddress
    }
  /** The entities of the shard have ended, and will not start here again in that epoch. */
  | { readonly type: 'ShardStopped'; readonly shard: ShardId; readonly epoch: number }
  | { readonly type: 'Leaving' }
  /** From the coordinator of `term`, which leaves and decides nothing any more: it is your turn. */
  | { readonly type: 'TakeOver'; readonly term: number }
  /** The answer to it, once the successor decides. */
  | { readonly type: 'TookOver'; readonly term: number }
  | StopShards

/**
 * The entities of these shards have to end, if they began in `epoch` or before; at first it is 0, for all
 * that there are. Said again with the epoch of the answer, until none is left.
 */
export interface StopShards {
  readonly type: 'StopShards'
  /** Which of the questions of a node it is. */
  readonly request: number
  readonly shards: readonly ShardId[]
  readonly epoch: number
}

/** What the coordinator tells a region. */
export type CoordinatorMessage =
  /** Whoever hears it registers with `node`, unless it knows of a later term. */
  | { readonly type: 'Coordinating'; readonly node: UniqueAddress; readonly term: number }
  /** The node is about to coordinate, and waits until a majority has told it where shards live. */
  | { readonly type: 'NotYet' }
  | { readonly type: 'RegisterAck'; readonly term: number }
  /** We do not agree on the number of shards; the coordinator's is `shards`. */
  | { readonly type: 'Refused'; readonly shards: number }
  | { readonly type: 'Home'; readonly shard: ShardId; readonly home: ShardHome }
  /** Many at once, for a region that has just registered. */
  | { readonly type: 'Homes'; readonly homes: ReadonlyMap<ShardId, ShardHome> }
  | { readonly type: 'HostShard'; readonly shard: ShardId; readonly epoch: number }
  /** Forget where the shard lives, keep its messages from now on, and tell its home that no more will come. */
  | { readonly type: 'BeginHandOff'; readonly shard: ShardId; readonly home: ShardHome }
  /** Stop all entities of the shard, and say so. */
  | { readonly type: 'HandOff'; readonly shard: ShardId; readonly epoch: number }
  /** It is known that the region leaves: from here on it gets no more shards. */
  | { readonly type: 'LeavingAck' }
  /** To a region that leaves: all others leave too, so there is nothing to wait for. */
  | { readonly type: 'NobodyTakesOver' }
  | StoppingShards

/** Which shards still have entities that began in `epoch` or before. */
export interface StoppingShards {
  readonly type: 'StoppingShards'
  readonly request: number
  readonly shards: readonly ShardId[]
  readonly epoch: number
}

export type CoordinatorEffect =
  | { readonly type: 'Send'; readonly to: UniqueAddress; readonly message: CoordinatorMessage }
  /** Store this on a majority, then call `persisted` with the same shard and home. */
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
      /** When it will be over, on the clock that never jumps, if that is known. */
      readonly until?: number
    }

/** What the region machine has its driver do. */
export type RegionEffect =
  | { readonly type: 'ToCoordinator'; readonly message: RegionMessage }
  /** To the region of another node, behind everything that was forwarded to it before. */
  | { readonly type: 'TellDrained'; readonly shard: ShardId; readonly home: ShardHome }
  /** To the region of another node, which sent us messages of a shard that lives elsewhere. */
  | { readonly type: 'TellNotHere'; readonly to: UniqueAddress; readonly shard: ShardId }
  | { readonly type: 'TellAsksBuffered'; readonly shard: ShardId; readonly home: ShardHome }
  | { readonly type: 'Deliver'; readonly envelope: Envelope }
  | { readonly type: 'Forward'; readonly to: UniqueAddress; readonly envelope: Envelope }
  /**
   * Stop all entities of the shard, then call `shardStopped`. `isHard`: at once, not after what they
   * have in their mailboxes.
   */
  | { readonly type: 'StopEntities'; readonly shard: ShardId; readonly isHard: boolean }
  /** Get the lease of the shard, then call `leaseAcquired`; and `leaseLost` when it is lost. */
  | { readonly type: 'AcquireLease'; readonly shard: ShardId }
  /** Give it back, or stop asking for it. */
  | { readonly type: 'ReleaseLease'; readonly shard: ShardId }

/** Between regions: messages for entities, and what has to keep its place among them. */
export type RegionTraffic =
  | ({ readonly type: 'Envelope' } & Envelope)
  /** Behind the last envelope for a shard that moves, to its home of that epoch. */
  | { readonly type: 'Drained'; readonly shard: ShardId; readonly epoch: number }
  /** The shard does not live here: ask the coordinator again. */
  | { readonly type: 'NotHere'; readonly shard: ShardId }

/** Which buffered asks a stopping shard serves besides the awaited ones: see `AskOrigin`. */
export interface Admission {
  readonly other: boolean
  readonly external: boolean
  /** Message types whose handlers have stalled. If there are any, asks of all other types are served. */
  readonly stalled: readonly string[]
}
