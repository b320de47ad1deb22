import type { Link } from '@troupe/actor'
import { sameNode, type UniqueAddress } from '../node-address.ts'
import type { Delivery } from '../remote/delivery.ts'
import { NOT_AUTHENTIC, NOT_GREETED_IN_TIME } from '../security/handshake.ts'
import type { LinkEnvironment } from './environment.ts'
import { InboundLink } from './inbound-link.ts'
import { WaitingRoom } from '../security/waiting-room.ts'

/** Tracks the links that peers have opened to this node, and limits concurrent handshakes. */
export class InboundLinks {
  readonly #env: LinkEnvironment
  readonly #delivery: Delivery
  readonly #onGreeted: (peer: UniqueAddress, features: number) => void
  readonly #onClosed: (peer: UniqueAddress) => void
  readonly #links = new Set<InboundLink>()
  readonly #strangers = new WaitingRoom<InboundLink>(STRANGERS, (link) =>
    link.refuse(NOT_GREETED_IN_TIME, 'too many links without a handshake'),
  )

  /** The callbacks run for each link whose peer has proven its identity. */
  constructor(
    env: LinkEnvironment,
    delivery: Delivery,
    onGreeted: (peer: UniqueAddress, features: number) => void,
    onClosed: (peer: UniqueAddress) => void,
  ) {
    this.#env = env
    this.#delivery = delivery
    this.#onGreeted = onGreeted
    this.#onClosed = onClosed
  }

  accept(link: Link): void {
    const inbound: InboundLink = new InboundLink(
      this.#env,
      this.#delivery,
      link,
      (peer, features) => this.#greeted(inbound, peer, features),
      () => this.#closed(inbound),
    )
    this.#links.add(inbound)
    this.#strangers.enter(inbound, hostOf(link.remote))
  }

  /**
   * Accepts an authenticated link, and closes the peer's older link for the same stream, whose late messages would
   * arrive out of order.
   */
  #greeted(link: InboundLink, peer: UniqueAddress, features: number): void {
    this.#env.counters.linksAccepted++
    this.#strangers.leave(link)
    for (const each of this.#linksOf(peer)) {
      if (each === link || each.stream !== link.stream) continue
      each.close(REPLACED, 'the peer has opened another link for the same stream')
    }
    this.#onGreeted(peer, features)
  }

  #closed(link: InboundLink): void {
    this.#links.delete(link)
    this.#strangers.leave(link)
    if (link.peer !== undefined) this.#onClosed(link.peer)
  }

  #linksOf(node: UniqueAddress): readonly InboundLink[] {
    return [...this.#links].filter(({ peer }) => peer !== undefined && sameNode(peer, node))
  }

  /** Sends pending receipts on all links. */
  confirm(): void {
    for (const link of this.#links) link.confirm()
  }

  hasLinkOf(node: UniqueAddress | undefined): boolean {
    return node !== undefined && this.#linksOf(node).length > 0
  }

  /** Whether messages from `node` may still arrive. Any link still in its handshake could belong to it. */
  mayBring(node: UniqueAddress): boolean {
    return this.#strangers.count > 0 || this.hasLinkOf(node)
  }

  closeLinksOf(node: UniqueAddress, reason: string): void {
    for (const link of this.#linksOf(node)) link.close(NOT_AUTHENTIC, reason)
  }

  /** Closes the links of all other incarnations at this address. */
  closeOthersAt({ address, uid }: UniqueAddress, reason: string): void {
    for (const link of this.#links) {
      if (link.peer?.address === address && link.peer.uid !== uid) link.close(NOT_AUTHENTIC, reason)
    }
  }

  closeAll(code: number, reason: string): void {
    for (const link of this.#links) link.close(code, reason)
  }
}

/** Strips the port, so that limits apply per host. */
function hostOf(remote: string): string {
  return remote.slice(0, remote.lastIndexOf(':'))
}

const REPLACED = 1000
/** The limits on concurrent handshakes. */
const STRANGERS = { total: 256, perAddress: 64 }
