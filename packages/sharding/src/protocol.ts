import { type Protocol, uniqueAddressCodec } from '@troupe/cluster/spi'
import {
  boolean,
  type Codec,
  list,
  literal,
  map,
  record,
  string,
  uint,
  union,
} from '@troupe/crdt/wire'
import { entityPath } from './entity-ref.ts'
import type {
  CoordinatorMessage,
  HandOffMessage,
  RegionMessage,
  RegionTraffic,
  ShardHome,
} from './messages.ts'
import type { StatsMessage } from './metrics.ts'
import { OPTION_LENGTH_MAX, SHARDS_MAX } from './settings.ts'
import { ENTITY_ID_MAX } from './shard-id.ts'

/**
 * The `AskStats` round reserved for standby regions to find ready hosts, which reply with `Stats`. Releases without
 * standby always reply that way, since they host as soon as they start the type. They never send this round.
 */
export const STANDBY_ROUND = 0

/** Creates the protocol for exchanging entity counts between nodes. */
export function statsProtocol(typeName: string): Protocol<StatsMessage> {
  return {
    name: `sharding-stats-${typeName}`,
    stream: 'control',
    codec: () =>
      union<StatsMessage>({
        AskStats: record({ type: literal('AskStats'), round: uint() }),
        Stats: record({
          type: literal('Stats'),
          round: uint(),
          entities: map(uint(), uint(), { max: SHARDS_MAX }),
          waiting: map(uint(), uint(), { max: SHARDS_MAX }),
        }),
        NotReady: record({ type: literal('NotReady') }),
      }),
    expiresAfterMs: 5_000,
    isRepeated: true,
  }
}

/**
 * The wire protocols between one entity type's regions and coordinators. Each type has its own, so a node that lacks a
 * type drops and counts only that type's messages.
 */
export interface ShardingProtocols {
  /** Region to coordinator. */
  readonly toCoordinator: Protocol<RegionMessage>
  /** Coordinator to region. */
  readonly toRegion: Protocol<CoordinatorMessage>
  /** Entity messages and their markers between regions, delivered in order. */
  readonly envelopes: Protocol<RegionTraffic>
  /** Handoff messages between regions. A node that lacks this protocol ignores them, and cannot block a handoff. */
  readonly handOff: Protocol<HandOffMessage>
}

export function shardingProtocols(typeName: string, shards: number): ShardingProtocols {
  const shard = uint({ max: shards - 1 })
  return {
    toCoordinator: {
      name: `sharding-coordinator-${typeName}`,
      stream: 'control',
      codec: () => regionMessageCodec(shard),
      expiresAfterMs: 5_000,
      isRepeated: true,
    },
    toRegion: {
      name: `sharding-region-${typeName}`,
      stream: 'control',
      codec: () => coordinatorMessageCodec(shard),
      expiresAfterMs: 5_000,
      isRepeated: true,
    },
    handOff: {
      name: `shard-asks-${typeName}`,
      stream: 'control',
      codec: () =>
        union<HandOffMessage>({
          AsksBuffered: record({ type: literal('AsksBuffered'), shard, epoch: uint() }),
          SendAsks: record({
            type: literal('SendAsks'),
            shard,
            epoch: uint(),
            admission: record({
              other: boolean(),
              external: boolean(),
              stalled: list(string({ maxBytes: TYPE_LENGTH_MAX * 4 }), { max: BUSY_IDS_MAX }),
            }),
            busy: list(string({ maxBytes: ENTITY_ID_MAX * 4 }), { max: BUSY_IDS_MAX }),
          }),
          BacklogFollows: record({ type: literal('BacklogFollows'), shard, epoch: uint() }),
          BacklogAwaited: record({ type: literal('BacklogAwaited'), shard, epoch: uint() }),
        }),
      expiresAfterMs: 5_000,
      isRepeated: true,
    },
    envelopes: {
      name: `sharding-${typeName}`,
      stream: 'ordinary',
      codec: (payload) =>
        union<RegionTraffic>({
          Envelope: record({
            type: literal('Envelope'),
            shard,
            entityId: string({ maxBytes: ENTITY_ID_MAX * 4 }),
            message: payload,
          }),
          Drained: record({ type: literal('Drained'), shard, epoch: uint() }),
          NotHere: record({ type: literal('NotHere'), shard }),
        }),
      lostAs: (traffic) =>
        traffic.type === 'Envelope'
          ? { path: entityPath(typeName, traffic.entityId), message: traffic.message }
          : undefined,
    },
  }
}

const optionText = string({ maxBytes: OPTION_LENGTH_MAX * 4 })
const homeCodec: Codec<ShardHome> = record<ShardHome>({ node: uniqueAddressCodec, epoch: uint() })

function regionMessageCodec(shard: Codec<number>): Codec<RegionMessage> {
  return union<RegionMessage>({
    Register: record({
      type: literal('Register'),
      shards: uint(),
      hosted: map(uint(), uint(), { max: SHARDS_MAX }),
      isHosting: boolean(),
      isLeaving: boolean(),
      term: uint(),
      options: map(optionText, optionText, { max: 100 }),
    }),
    AskHome: record({ type: literal('AskHome'), shard }),
    Drained: record({
      type: literal('Drained'),
      shard,
      epoch: uint(),
      by: uniqueAddressCodec,
    }),
    ShardStopped: record({ type: literal('ShardStopped'), shard, epoch: uint() }),
    Leaving: record({ type: literal('Leaving') }),
    TakeOver: record({ type: literal('TakeOver'), term: uint() }),
    TookOver: record({ type: literal('TookOver'), term: uint() }),
    StopShards: record({
      type: literal('StopShards'),
      request: uint(),
      shards: list(shard, { max: SHARDS_MAX }),
      epoch: uint(),
    }),
  })
}

function coordinatorMessageCodec(shard: Codec<number>): Codec<CoordinatorMessage> {
  return union<CoordinatorMessage>({
    Coordinating: record({ type: literal('Coordinating'), node: uniqueAddressCodec, term: uint() }),
    RegisterAck: record({ type: literal('RegisterAck'), term: uint() }),
    Refused: record({ type: literal('Refused'), shards: uint() }),
    Home: record({ type: literal('Home'), shard, home: homeCodec }),
    Homes: record({
      type: literal('Homes'),
      homes: map(shard, homeCodec, { max: HOMES_PER_MESSAGE }),
    }),
    HostShard: record({ type: literal('HostShard'), shard, epoch: uint() }),
    BeginHandOff: record({ type: literal('BeginHandOff'), shard, home: homeCodec }),
    HandOff: record({ type: literal('HandOff'), shard, epoch: uint() }),
    NobodyTakesOver: record({ type: literal('NobodyTakesOver') }),
    LeavingAck: record({ type: literal('LeavingAck') }),
    StoppingShards: record({
      type: literal('StoppingShards'),
      request: uint(),
      shards: list(shard, { max: SHARDS_MAX }),
      epoch: uint(),
    }),
    NotYet: record({ type: literal('NotYet') }),
  })
}

/** Keeps a `Homes` message near ten kilobytes, so that it does not delay heartbeats. */
export const HOMES_PER_MESSAGE = 200
/**
 * The maximum number of busy entity ids in a `SendAsks`. Asks for unlisted busy entities are sent, and wait at the old
 * owner.
 */
export const BUSY_IDS_MAX = 100
/** The longest result of `typeOf`. */
const TYPE_LENGTH_MAX = 100
