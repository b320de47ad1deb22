import {
  boolean,
  bytes,
  type Codec,
  list,
  literal,
  map,
  record,
  string,
  uint,
  union,
} from '@troupe/crdt/wire'
import { type UniqueAddress, uniqueAddressCodec } from '../node-address.ts'
import type { Protocol } from '../links/protocol.ts'
import { type Gossip, MEMBERS_MAX } from './gossip.ts'
import { gossipCodec, ROLES_MAX, WORD_BYTES_MAX } from './gossip-codec.ts'
import type { ConfigDifference, JoinConfig } from './join-config.ts'

const SETTINGS_MAX = 100
const TEXT_BYTES_MAX = 1_000

/** A message between members or joining nodes. The link identifies the sender. */
export type MembershipMessage =
  /** Checks whether the recipient is in a cluster with matching settings. */
  | { readonly type: 'InitJoin'; readonly config: JoinConfig }
  | { readonly type: 'InitJoinAck'; readonly differing: readonly ConfigDifference[] }
  | { readonly type: 'InitJoinNack' }
  | { readonly type: 'Join'; readonly roles: readonly string[]; readonly appVersion: string }
  | { readonly type: 'Welcome'; readonly gossip: Gossip }
  /**
   * The digest of the sender's view, and its `seen` set as one bit per member. A differing digest leads to an exchange
   * of views.
   */
  | {
      readonly type: 'Status'
      readonly digest: readonly [number, number]
      readonly seen: Uint8Array
    }
  | { readonly type: 'Gossip'; readonly gossip: Gossip }
  /** The sender has finished leaving, and can be removed before it becomes unreachable. */
  | { readonly type: 'ExitingConfirmed' }
  /** Requests confirmation that the sender is still a member after a process pause. */
  | { readonly type: 'StillMember'; readonly round: number }
  | { readonly type: 'StillMemberAck'; readonly round: number; readonly isMember: boolean }
  /** Refuses a join, because the uid belongs or belonged to the node at `owner`. */
  | { readonly type: 'UidTaken'; readonly owner: string }

const word = string({ maxBytes: WORD_BYTES_MAX })
const text = string({ maxBytes: TEXT_BYTES_MAX })
const uint32 = uint({ max: 0xffff_ffff })

const digestCodec: Codec<readonly [number, number]> = {
  write: (writer, [high, low]) => {
    uint32.write(writer, high)
    uint32.write(writer, low)
  },
  read: (reader) => [uint32.read(reader), uint32.read(reader)],
}

const messageCodec: Codec<MembershipMessage> = union<MembershipMessage>({
  InitJoin: record({ type: literal('InitJoin'), config: map(text, text, { max: SETTINGS_MAX }) }),
  InitJoinAck: record({
    type: literal('InitJoinAck'),
    differing: list(record<ConfigDifference>({ name: text, joining: text, cluster: text }), {
      max: SETTINGS_MAX,
    }),
  }),
  InitJoinNack: record({ type: literal('InitJoinNack') }),
  Join: record({
    type: literal('Join'),
    roles: list(word, { max: ROLES_MAX }),
    appVersion: word,
  }),
  Welcome: record({ type: literal('Welcome'), gossip: gossipCodec }),
  Status: record({
    type: literal('Status'),
    digest: digestCodec,
    seen: bytes({ maxBytes: MEMBERS_MAX >>> 3 }),
  }),
  Gossip: record({ type: literal('Gossip'), gossip: gossipCodec }),
  ExitingConfirmed: record({ type: literal('ExitingConfirmed') }),
  StillMember: record({ type: literal('StillMember'), round: uint() }),
  StillMemberAck: record({ type: literal('StillMemberAck'), round: uint(), isMember: boolean() }),
  UidTaken: record({ type: literal('UidTaken'), owner: text }),
})

export const membershipProtocol: Protocol<MembershipMessage> = {
  name: 'membership',
  stream: 'control',
  codec: () => messageCodec,
  expiresAfterMs: 5_000,
  isRepeated: true,
}

/** A heartbeat or its reply. The reply is sent at once, bypassing all mailboxes. */
export type HeartbeatMessage = {
  readonly isResponse: boolean
  readonly sequence: number
  readonly node: UniqueAddress
}

const heartbeatCodec: Codec<HeartbeatMessage> = record({
  isResponse: boolean(),
  sequence: uint(),
  node: uniqueAddressCodec,
})

export const heartbeatProtocol: Protocol<HeartbeatMessage> = {
  name: 'heartbeat',
  stream: 'control',
  codec: () => heartbeatCodec,
  expiresAfterMs: 1_000,
  isRepeated: true,
  isUrgent: true,
}
