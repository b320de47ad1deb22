import type { ActorRef } from '@troupe/actor'
import { internal, type LocalRef } from '@troupe/actor/spi'
import { FRAME_BYTES_MAX, ROOM_FOR_NAMES } from '../links/protocol.ts'
import { nodeKey, type UniqueAddress } from '../node-address.ts'
import type { ClusterSettings } from '../settings.ts'
import { MessageTypes } from './message-types.ts'
import { PayloadCodec, type RefTranslator } from './payload-codec.ts'
import type { DeadRef, RemoteRef } from '../remote/remote-ref.ts'

/**
 * Returns a function that encodes and decodes a message as a link would, so that tests see what another node would
 * receive.
 *
 * `refs` must list every ref in the message. Refs come back as the original objects, as do framework values, since
 * decoding those needs a system. The function throws the codec's errors, and for an unlisted ref.
 */
export function payloadRoundTrip(): (message: unknown, refs: Iterable<ActorRef<never>>) => unknown {
  let known = new Map<string, unknown>()
  const named = (node: UniqueAddress, path: string, uid: number): unknown => {
    const ref = known.get(keyOf(node, path, uid))
    if (ref === undefined)
      throw new TypeError(`${path}#${uid} is not among the refs of the message`)
    return ref
  }
  const kept: object[] = []
  const codec = new PayloadCodec(
    {
      self: HERE,
      peer: HERE,
      local: (path, uid) => named(HERE, path, uid) as LocalRef | DeadRef,
      remote: (node, path, uid) => named(node, path, uid) as RemoteRef,
    },
    { kept },
  )
  return (message, refs) => {
    try {
      // Copy the bytes, because the codec reuses its buffer.
      const bytes = new Uint8Array(codec.pack(message))
      const definitions = codec.takeNewRecords()
      if (definitions !== undefined) codec.addPeerRecords(definitions.slice())
      // An ask's reply ref gets its path only when it is packed.
      known = new Map([...refs].map((ref) => [keyOfRef(ref), ref]))
      return codec.unpack(bytes)
    } finally {
      known = new Map()
      kept.length = 0
    }
  }
}

/** Returns a function that throws for a message which a node with these settings could not send. It has no other effect. */
export function sendabilityCheck({
  messageTypes,
  messageBytesMax,
  batchBytes,
}: ClusterSettings): (message: unknown, isSharded: boolean) => void {
  const refs = { self: HERE, peer: HERE, messageTypes: new MessageTypes(messageTypes) }
  const codec = new PayloadCodec(refs as RefTranslator, { isDryRun: true })
  const shardedBytesMax = FRAME_BYTES_MAX - batchBytes - ROOM_FOR_NAMES
  return (message, isSharded) =>
    void codec.pack(message, isSharded ? shardedBytesMax : messageBytesMax)
}

function keyOfRef(ref: ActorRef<never>): string {
  const each = internal(ref) as LocalRef | RemoteRef
  return each.isLocal
    ? keyOf(HERE, each.path, each.uid)
    : keyOf((each as RemoteRef).node, (each as RemoteRef).localPath, each.uid)
}

function keyOf(node: UniqueAddress, path: string, uid: number): string {
  return `${nodeKey(node)}${path}#${uid}`
}

/** The placeholder for both ends of the round trip. */
const HERE: UniqueAddress = { address: 'here', uid: 'here' }
