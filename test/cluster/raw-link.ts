import { createHash, createHmac } from 'node:crypto'
import type { Link } from '@troupe/actor'
import { ByteWriter } from '@troupe/crdt/wire'
import type { SimulatedNode } from '@troupe/testkit/cluster'
import { REQUIRED_FEATURES } from '../../packages/cluster/src/links/protocol.ts'

/** Who a link claims to come from. */
export interface Claim {
  readonly address: string
  readonly uid: string
  readonly stream: 0 | 1 | 2
}

export interface RawLinkOptions {
  /** The frame that is sent as soon as the link is open. */
  readonly first?: Uint8Array
  /** What becomes of the Hello; what is proven later is what was said. */
  readonly onHello?: (frame: Uint8Array) => Uint8Array
  /** What becomes of the Proof. */
  readonly onProof?: (frame: Uint8Array) => Uint8Array
}

/**
 * A link that is opened by hand from one simulated machine to another, with the handshake that somebody
 * who knows the secret of simulated clusters can do. What it sends afterwards may be anything.
 */
export class RawLink {
  readonly #link: Link
  #state: 'Connecting' | 'Open' | 'Closed' = 'Connecting'
  /** Why it was closed. */
  closedWith: string | undefined

  constructor(
    from: SimulatedNode,
    to: SimulatedNode,
    claim: Claim,
    { first, onHello = same, onProof = same }: RawLinkOptions = {},
  ) {
    const { network } = from.system.platform
    if (network === undefined) throw new Error('a simulated node has a network')
    const greeting = onHello(hello(claim, to.address))
    this.#link = network.connect(to.name, Number(to.address.split(':')[1]), {
      onOpen: () => this.#link.send(greeting),
      onDrain: () => {},
      onFrame: (challenge) => {
        if (this.#state !== 'Connecting') return
        this.#state = 'Open'
        this.#link.send(onProof(proof(greeting, challenge)))
        if (first !== undefined) this.#link.send(first)
      },
      onClose: (reason) => {
        this.#state = 'Closed'
        this.closedWith = reason
      },
    })
  }

  get isOpen(): boolean {
    return this.#state === 'Open'
  }

  get isClosed(): boolean {
    return this.#state === 'Closed'
  }

  send(frame: Uint8Array): void {
    this.#link.send(frame)
  }
}

const same = (frame: Uint8Array): Uint8Array => frame

function hello({ address, uid, stream }: Claim, to: string): Uint8Array {
  const writer = new ByteWriter()
  writer.uint(0)
  writer.raw(new TextEncoder().encode('troupe'))
  writer.uint(1)
  writer.uint(REQUIRED_FEATURES)
  writer.string('test')
  writer.uint(stream)
  writer.string(address)
  writer.string(uid)
  writer.string(to)
  writer.bytes(new Uint8Array(32))
  return writer.finish()
}

/** As docs/internals/wire-protocol.md describes it: what is proven is all that was said before. */
function proof(greeting: Uint8Array, challenge: Uint8Array): Uint8Array {
  // A Challenge ends in its proof of 32 bytes, after their number.
  const unproven = Uint8Array.of(...challenge.subarray(0, -33), 0)
  const transcript = createHash('sha256').update(greeting).update(unproven).digest()
  const mac = createHmac('sha256', SECRET).update('dialler').update(transcript).digest()
  return Uint8Array.of(2, mac.length, ...mac)
}

const SECRET = 'the secret of simulated clusters'
