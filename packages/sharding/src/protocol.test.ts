import { decode, encode, WireError } from '@troupe/crdt/wire'
import { describe, expect, it } from 'vitest'
import type { CoordinatorMessage, RegionMessage, RegionTraffic } from './messages.ts'
import { shardingProtocols } from './protocol.ts'

const node = { address: 'a:1', uid: 'A' }
const home = { node, epoch: 2 ** 40 }
const noPayload = { write: () => {}, read: () => 'payload' }
const protocols = shardingProtocols('account', 100)

const fromRegion: RegionMessage[] = [
  {
    type: 'Register',
    shards: 100,
    hosted: new Map([[99, 2 ** 40]]),
    isHosting: true,
    isLeaving: false,
    term: 7,
    options: new Map([['role', 'host']]),
  },
  { type: 'AskHome', shard: 99 },
  { type: 'Drained', shard: 0, epoch: 2 ** 40, by: node },
  { type: 'ShardStopped', shard: 1, epoch: 3 },
  { type: 'Leaving' },
  { type: 'TakeOver', term: 7 },
  { type: 'TookOver', term: 8 },
  { type: 'StopShards', request: 1, shards: [0, 99], epoch: 2 ** 40 },
]
const fromCoordinator: CoordinatorMessage[] = [
  { type: 'Coordinating', node, term: 7 },
  { type: 'NotYet' },
  { type: 'RegisterAck', term: 7 },
  { type: 'Homes', homes: new Map([[99, home]]) },
  { type: 'Refused', shards: 100 },
  { type: 'Home', shard: 99, home },
  { type: 'HostShard', shard: 99, epoch: 2 ** 40 },
  { type: 'BeginHandOff', shard: 99, home },
  { type: 'HandOff', shard: 99, epoch: 2 ** 40 },
  { type: 'NobodyTakesOver' },
  { type: 'LeavingAck' },
  { type: 'StoppingShards', request: 1, shards: [], epoch: 2 ** 40 },
]
const traffic: RegionTraffic[] = [
  { type: 'Envelope', shard: 99, entityId: 'Zürich 🦉', message: 'payload' },
  { type: 'Drained', shard: 99, epoch: 2 ** 40 },
  { type: 'NotHere', shard: 99 },
]

describe('the sharding wire protocol', () => {
  it.each(fromRegion)(
    'round-trips a message from a region to the coordinator: $type',
    (message) => {
      const codec = protocols.toCoordinator.codec(noPayload)

      expect(decode(codec, encode(codec, message))).toEqual(message)
    },
  )

  it.each(fromCoordinator)(
    'round-trips a message from the coordinator to a region: $type',
    (message) => {
      const codec = protocols.toRegion.codec(noPayload)

      expect(decode(codec, encode(codec, message))).toEqual(message)
    },
  )

  it.each(traffic)('round-trips a $type message between regions', (message) => {
    const codec = protocols.envelopes.codec(noPayload)

    expect(decode(codec, encode(codec, message))).toEqual(message)
  })

  it('decodes a registration with a different number of shards, so that the coordinator can refuse it', () => {
    const other = shardingProtocols('account', 1_000).toCoordinator.codec(noPayload)
    const registration: RegionMessage = {
      type: 'Register',
      shards: 1_000,
      hosted: new Map([[999, 1]]),
      isHosting: true,
      isLeaving: false,
      term: 7,
      options: new Map(),
    }

    const bytes = encode(other, registration)

    expect(decode(protocols.toCoordinator.codec(noPayload), bytes)).toEqual(registration)
  })

  it('throws WireError for a shard number that is out of range', () => {
    const other = shardingProtocols('account', 101).envelopes.codec(noPayload)
    const bytes = encode(other, { type: 'Drained', shard: 100, epoch: 1 })

    expect(() => decode(protocols.envelopes.codec(noPayload), bytes)).toThrow(WireError)
  })
})
