import { boolean, type Codec, list, literal, record, string, uint, union } from '@troupe/crdt/wire'
import { uniqueAddressCodec } from '../node-address.ts'
import type { Protocol } from '../links/protocol.ts'
import {
  type NamedServices,
  PART_WEIGHT,
  type ServiceInstance,
  type ServicesDelta,
  type ServicesVersion,
} from './known-services.ts'

/** A message between the receptionists of two nodes. */
export type ServicesMessage =
  /** The digest of the sender's known registrations. The recipient replies with `Versions` if its own differs. */
  | { readonly type: 'Status'; readonly digest: readonly number[] }
  /** All versions that the sender knows. With `isReply`, the recipient must not send `Versions` back. */
  | {
      readonly type: 'Versions'
      readonly versions: readonly ServicesVersion[]
      readonly isReply: boolean
    }
  | { readonly type: 'Delta'; readonly delta: ServicesDelta }

const word = string({ maxBytes: 4 * 1_024 })
const version = uint()

const versionCodec: Codec<ServicesVersion> = record({ node: uniqueAddressCodec, version })
const instanceCodec: Codec<ServiceInstance> = record({ path: word, uid: uint() })

/** The most actors per node and service name that are visible to other nodes. */
export const INSTANCES_MAX = 2_000
/** The longest service name that is replicated, in characters. */
export const NAME_LENGTH_MAX = 1_000
const NODES_MAX = 10_000

const namedCodec: Codec<NamedServices> = record({
  name: word,
  version,
  instances: list(instanceCodec, { max: INSTANCES_MAX }),
})

const deltaCodec: Codec<ServicesDelta> = record({
  node: uniqueAddressCodec,
  from: version,
  to: version,
  isLast: boolean(),
  services: list(namedCodec, { max: PART_WEIGHT + 1 }),
})

const messageCodec: Codec<ServicesMessage> = union<ServicesMessage>({
  Status: record({ type: literal('Status'), digest: list(uint({ max: 0xffff_ffff }), { max: 2 }) }),
  Versions: record({
    type: literal('Versions'),
    versions: list(versionCodec, { max: NODES_MAX }),
    isReply: boolean(),
  }),
  Delta: record({ type: literal('Delta'), delta: deltaCodec }),
})

export const servicesProtocol: Protocol<ServicesMessage> = {
  name: 'receptionist',
  stream: 'control',
  codec: () => messageCodec,
  expiresAfterMs: 5_000,
  isRepeated: true,
}
