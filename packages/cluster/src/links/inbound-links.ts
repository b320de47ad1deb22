import type { Link } from '@troupe/actor'
import { sameNode, type UniqueAddress } from '../node-address.ts'
import type { Delivery } from '../remote/delivery.ts'
import { NOT_AUTHENTIC, HANDSHAKE_TIMED_OUT } from '../security/handshake.ts'
import type { LinkEnvironment } from './environment.ts'
import { InboundLink } from './inbound-link.ts'
import { PendingConnections } from '../security/pending-connections.ts'

/** Tracks the links that peers have opened to this node, and limits concurrent handshakes. */
export class InboundLinks {
  readonly #env: LinkEnvironment
  readonly #delivery: Delivery
  readonly #onAuthenticated: (peer: UniqueAddress, features: number) => void
  readonly #onClosed: (peer: UniqueAddress) => void
  readonly #links = new Set<InboundLink>()
  readonly #unauthenticated = new PendingConnections<InboundLink>(HANDSHAKE_LIMITS, (link) =>
    link.refuse(HANDSHAKE_TIMED_OUT, 'too many links without a handshake'),
  )

  /** The callbacks run for each link whose peer has proven its identity. */
  constructor(
    env: LinkEnvironment,
    delivery: Delivery,
    onAuthenticated: (peer: UniqueAddress, features: number) => void,
    onClosed: (peer: UniqueAddress) => void,
  ) {
    this.#env = env
    this.#delivery = delivery
    this.#onAuthenticated = onAuthenticated
    this.#onClosed = onClosed
  }

  accept(link: Link): void {
    const inbound: InboundLink = new InboundLink(
      this.#env,
      this.#delivery,
      link,
      (peer, features) => this.#onLinkAuthenticated(inbound, peer, features),
      () => this.#onLinkClosed(inbound),
    )
    this.#links.add(inbound)
    this.#unauthenticated.add(inbound, hostOf(link.remote))
  }

  /**
   * Accepts an authenticated link, and closes the peer's older link for the same stream, whose late messages would
   * arrive out of order.
   */
  #onLinkAuthenticated(link: InboundLink, peer: UniqueAddress, features: number): void {
    this.#env.counters.linksAccepted++
    this.#unauthenticated.remove(link)
    for (const each of this.#linksOf(peer)) {
      if (each === link || each.stream !== link.stream) continue
      each.close(REPLACED, 'the peer has opened another link for the same stream')
    }
    this.#onAuthenticated(peer, features)
  }

  #onLinkClosed(link: InboundLink): void {
    this.#links.delete(link)
    this.#unauthenticated.remove(link)
    if (link.peer !== undefined) this.#onClosed(link.peer)
  }

  #linksOf(node: UniqueAddress): readonly InboundLink[] {
    return [...this.#links].filter(({ peer }) => peer !== undefined && sameNode(peer, node))
  }

  /** Sends pending receipts on all links. */
  sendAcknowledgements(): void {
    for (const link of this.#links) link.sendAcknowledgement()
  }

  hasLinkOf(node: UniqueAddress | undefined): boolean {
    return node !== undefined && this.#linksOf(node).length > 0
  }

  /** Whether messages from `node` may still arrive. Any link still in its handshake could belong to it. */
  mayStillReceiveFrom(node: UniqueAddress): boolean {
    return this.#unauthenticated.count > 0 || this.hasLinkOf(node)
  }

  closeLinksOf(node: UniqueAddress, reason: string): void {
    for (const link of this.#linksOf(node)) link.close(NOT_AUTHENTIC, reason)
  }

  /** Closes the links of all other incarnations at this address. */
  closeOtherIncarnations({ address, uid }: UniqueAddress, reason: string): void {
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
const HANDSHAKE_LIMITS = { total: 256, perAddress: 64 }
