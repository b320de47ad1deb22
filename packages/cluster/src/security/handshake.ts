import {
  bytes,
  type Codec,
  decode,
  encode,
  literal,
  oneOf,
  record,
  string,
  uint,
  union,
  WireError,
} from '@troupe/crdt/wire'
import { sameNode, type UniqueAddress, uniqueAddressCodec } from '../node-address.ts'
import {
  commonFeatures,
  FEATURES,
  HANDSHAKE_FRAME_BYTES_MAX,
  REQUIRED_FEATURES,
  STREAM_NAMES,
  type StreamName,
} from '../links/protocol.ts'
import {
  frameKeyOf,
  PROOFS_BYTES_MAX,
  proofsOf,
  provenSecret,
  transcriptOf,
} from './secure-proof.ts'

/**
 * The handshake on a new link, before anything else is decoded.
 *
 *   dialer   → Hello      its identity, the cluster and stream, a nonce
 *   acceptor → Challenge  its identity, a nonce, proof of the secret
 *   dialer   → Proof      proof of the secret
 *
 * A proof is an HMAC over a role label and a hash of the preceding messages, so it can be neither replayed (nonces) nor
 * reflected (labels). Without a secret the proofs are empty; both sides must agree on whether there is one. During a
 * rotation, an acceptor proves both of its secrets, and the dialer replies with one that the acceptor has proven. These
 * messages are untrusted, and any failure closes the link with a code and a reason.
 */
export type HandshakeMessage =
  | {
      readonly type: 'Hello'
      readonly magic: typeof MAGIC
      readonly version: number
      readonly features: number
      readonly cluster: string
      readonly stream: StreamName
      readonly from: UniqueAddress
      readonly to: string
      readonly nonce: Uint8Array
    }
  | {
      readonly type: 'Challenge'
      readonly version: number
      readonly features: number
      readonly from: UniqueAddress
      readonly nonce: Uint8Array
      readonly proof: Uint8Array
    }
  | { readonly type: 'Proof'; readonly proof: Uint8Array }

export interface Identity {
  readonly cluster: string
  readonly self: UniqueAddress
  /** Zero to two secrets, the current one first. */
  readonly secrets: readonly Uint8Array[]
  /** The feature bits that this node offers; see `FEATURES`. */
  readonly features: number
  /** Whether to accept peers without frame MACs although this node offers them. */
  readonly toleratesUnsealed: boolean
}

export type HandshakeResult =
  | { readonly type: 'Send'; readonly frame: Uint8Array }
  /**
   * The dialer's handshake is complete once it sends `frame`. `features` holds the shared feature bits, and `frameKey`
   * the key for frame MACs, if they are used.
   */
  | {
      readonly type: 'Opened'
      readonly frame: Uint8Array
      readonly peer: UniqueAddress
      readonly features: number
      readonly frameKey: Uint8Array | undefined
    }
  /** The acceptor's handshake is complete: the link carries messages from `peer` on `stream`. */
  | {
      readonly type: 'Accepted'
      readonly peer: UniqueAddress
      readonly stream: StreamName
      readonly features: number
      readonly frameKey: Uint8Array | undefined
    }
  | { readonly type: 'Refused'; readonly code: number; readonly reason: string }

export class DiallerHandshake {
  readonly #identity: Identity
  readonly #peerAddress: string
  readonly #hello: Uint8Array

  constructor(identity: Identity, to: string, stream: StreamName, nonce: Uint8Array) {
    this.#identity = identity
    this.#peerAddress = to
    this.#hello = encode(handshakeCodec, {
      type: 'Hello',
      magic: MAGIC,
      version: PROTOCOL_VERSION,
      features: identity.features,
      cluster: identity.cluster,
      stream,
      from: identity.self,
      to,
      nonce,
    })
  }

  start(): Uint8Array {
    return this.#hello
  }

  receive(frame: Uint8Array): HandshakeResult {
    const message = decodeHandshake(frame)
    if (message?.type !== 'Challenge') return refuse(MALFORMED, 'expected a Challenge')
    const { secrets } = this.#identity
    const transcript = transcriptOf(this.#hello, encodeWithoutProof(message))
    const proven = provenSecret(secrets, 'acceptor', transcript, message.proof)
    if (proven === undefined) {
      return refuse(
        NOT_AUTHENTIC,
        'authentication failed: the other node has a different cluster secret',
      )
    }
    if (message.from.address !== this.#peerAddress) {
      return refuse(
        WRONG_ADDRESS,
        `the node at ${this.#peerAddress} advertises a different address`,
      )
    }
    if (isOutdated(message.features))
      return refuse(WRONG_VERSION, outdatedPeerReason(message.from.address))
    const features = commonFeatures(message.features, this.#identity.features)
    if (lacksRequiredMac(this.#identity, features)) return refuse(NOT_AUTHENTIC, UNSEALED)
    const { secret } = proven
    const answer = encode(handshakeCodec, {
      type: 'Proof',
      proof: secret === undefined ? NO_PROOF : proofsOf([secret], 'dialler', transcript),
    })
    return {
      type: 'Opened',
      frame: answer,
      peer: message.from,
      features,
      frameKey: frameKeyIfSealed(secret, features, transcript),
    }
  }
}

export class AcceptorHandshake {
  readonly #identity: Identity
  readonly #nonce: Uint8Array
  /** The handshake's state after the Hello. */
  #acceptedHello:
    | {
        readonly transcript: Uint8Array
        readonly stream: StreamName
        readonly from: UniqueAddress
        readonly features: number
      }
    | undefined

  constructor(identity: Identity, nonce: Uint8Array) {
    this.#identity = identity
    this.#nonce = nonce
  }

  receive(frame: Uint8Array): HandshakeResult {
    const message = decodeHandshake(frame)
    if (message === undefined) return refuse(MALFORMED, 'this is not a Troupe handshake')
    if (this.#acceptedHello === undefined) return this.#onHello(message, frame)
    return this.#onProof(message)
  }

  #onHello(message: HandshakeMessage, frame: Uint8Array): HandshakeResult {
    if (message.type !== 'Hello') return refuse(MALFORMED, 'expected a Hello')
    const { self, cluster, secrets } = this.#identity
    if (message.version !== PROTOCOL_VERSION) {
      return refuse(
        WRONG_VERSION,
        `protocol version ${message.version}, this node speaks ${PROTOCOL_VERSION}`,
      )
    }
    if (message.cluster !== cluster) {
      return refuse(WRONG_CLUSTER, `this node belongs to another cluster than ${message.cluster}`)
    }
    if (message.to !== self.address) {
      return refuse(
        WRONG_ADDRESS,
        `this is ${self.address}, not ${message.to}; seeds must use the advertised address`,
      )
    }
    if (sameNode(message.from, self)) {
      return refuse(WRONG_ADDRESS, 'a node does not link to itself')
    }
    if (message.from.address === self.address) {
      return refuse(
        WRONG_ADDRESS,
        `${self.address} is already the address of this node; each node needs its own`,
      )
    }
    if (isOutdated(message.features))
      return refuse(WRONG_VERSION, outdatedPeerReason(message.from.address))
    const features = commonFeatures(message.features, this.#identity.features)
    if (lacksRequiredMac(this.#identity, features)) return refuse(NOT_AUTHENTIC, UNSEALED)
    const challenge = {
      type: 'Challenge' as const,
      version: PROTOCOL_VERSION,
      features: this.#identity.features,
      from: self,
      nonce: this.#nonce,
      proof: NO_PROOF,
    }
    const transcript = transcriptOf(frame, encodeWithoutProof(challenge))
    this.#acceptedHello = { transcript, stream: message.stream, from: message.from, features }
    const signed = { ...challenge, proof: proofsOf(secrets, 'acceptor', transcript) }
    return { type: 'Send', frame: encode(handshakeCodec, signed) }
  }

  #onProof(message: HandshakeMessage): HandshakeResult {
    const greeting = this.#acceptedHello
    if (message.type !== 'Proof' || greeting === undefined) {
      return refuse(MALFORMED, 'expected a Proof')
    }
    const { transcript, from, stream, features } = greeting
    const proven = provenSecret(this.#identity.secrets, 'dialler', transcript, message.proof)
    if (proven === undefined) {
      return refuse(
        NOT_AUTHENTIC,
        'authentication failed: the connecting node has a different cluster secret',
      )
    }
    const frameKey = frameKeyIfSealed(proven.secret, features, transcript)
    return { type: 'Accepted', peer: from, stream, features, frameKey }
  }
}

function isOutdated(offered: number): boolean {
  return commonFeatures(offered, REQUIRED_FEATURES) !== REQUIRED_FEATURES
}

/**
 * Returns the reason for refusing a peer that lacks a required feature. Both nodes log it. The advice comes first,
 * because a close frame holds only 123 bytes.
 */
export function outdatedPeerReason(address: string): string {
  return `upgrade ${address} to 0.12.0 first: it runs a release before 0.12, or sets disabledFeatures`
}

/** Whether this node requires frame MACs and the peer lacks them. */
function lacksRequiredMac({ features, toleratesUnsealed }: Identity, common: number): boolean {
  return !toleratesUnsealed && (features & ~common & FEATURES.FrameMac) !== 0
}

function frameKeyIfSealed(
  secret: Uint8Array | undefined,
  features: number,
  transcript: Uint8Array,
): Uint8Array | undefined {
  const isSealed = secret !== undefined && (features & FEATURES.FrameMac) !== 0
  return isSealed ? frameKeyOf(secret, transcript) : undefined
}

function encodeWithoutProof(
  challenge: HandshakeMessage & { readonly type: 'Challenge' },
): Uint8Array {
  return encode(handshakeCodec, { ...challenge, proof: NO_PROOF })
}

function decodeHandshake(frame: Uint8Array): HandshakeMessage | undefined {
  if (frame.length > HANDSHAKE_FRAME_BYTES_MAX) return undefined
  try {
    return decode(handshakeCodec, frame)
  } catch {
    return undefined
  }
}

function refuse(code: number, reason: string): HandshakeResult {
  return { type: 'Refused', code, reason }
}

/** Rises when frames change so that older nodes cannot read them. */
const PROTOCOL_VERSION = 1
const MAGIC = 'troupe'
const NO_PROOF = new Uint8Array(0)
const UNSEALED =
  'only one of the two nodes authenticates its frames (HMAC); see tolerateUnsealedFrames'

/** Close codes; the numbers are part of the protocol. */
export const HANDSHAKE_TIMED_OUT = 4001
export const MALFORMED = 4002
const WRONG_VERSION = 4002
const WRONG_CLUSTER = 4003
export const NOT_AUTHENTIC = 4004
export const WRONG_ADDRESS = 4005

/** Encodes six magic bytes, so that a client of another protocol is rejected at once. */
const magicCodec: Codec<typeof MAGIC> = {
  write: (writer) => {
    for (const letter of MAGIC) writer.byte(letter.charCodeAt(0))
  },
  read: (reader) => {
    for (const letter of MAGIC) {
      if (reader.byte() !== letter.charCodeAt(0))
        throw new WireError('MALFORMED', 'another protocol')
    }
    return MAGIC
  },
}

const handshakeCodec: Codec<HandshakeMessage> = union<HandshakeMessage>({
  Hello: record<HandshakeMessage & { type: 'Hello' }>({
    type: literal('Hello'),
    magic: magicCodec,
    version: uint(),
    features: uint(),
    cluster: string({ maxBytes: 100 }),
    stream: oneOf(STREAM_NAMES),
    from: uniqueAddressCodec,
    to: string({ maxBytes: 300 }),
    nonce: bytes({ maxBytes: 32 }),
  }),
  Challenge: record<HandshakeMessage & { type: 'Challenge' }>({
    type: literal('Challenge'),
    version: uint(),
    features: uint(),
    from: uniqueAddressCodec,
    nonce: bytes({ maxBytes: 32 }),
    proof: bytes({ maxBytes: PROOFS_BYTES_MAX }),
  }),
  Proof: record<HandshakeMessage & { type: 'Proof' }>({
    type: literal('Proof'),
    proof: bytes({ maxBytes: 32 }),
  }),
})
