import { nodeKey, type UniqueAddress } from '../node-address.ts'
import type { KnownServices, ServicesVersion } from './known-services.ts'

/**
 * A pure state machine that decides when a new member has all the service registrations known to the peers that it
 * queried.
 */
export class ServiceCatchUp {
  readonly #queriedPeers: readonly UniqueAddress[]
  readonly #replies = new Map<string, readonly ServicesVersion[]>()

  constructor(asked: readonly UniqueAddress[]) {
    this.#queriedPeers = asked
  }

  onReply(from: UniqueAddress, versions: readonly ServicesVersion[]): void {
    this.#replies.set(nodeKey(from), versions)
  }

  /** A peer that is unreachable or has left is not awaited. */
  isDone(known: KnownServices): boolean {
    return this.#queriedPeers.every((node) => {
      const reply = this.#replies.get(nodeKey(node))
      return !known.isReachable(node) || (reply !== undefined && !known.isBehind(reply))
    })
  }
}
