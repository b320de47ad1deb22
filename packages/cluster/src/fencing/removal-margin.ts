import { nodeKey, type UniqueAddress } from '../node-address.ts'
import type { Member } from '../membership/member.ts'

/**
 * Computes when a removed member has certainly stopped working, if its stop was not observed. Pure.
 *
 * The member may still run across a partition. It detects the partition when this node does, and downs itself after the
 * stability period. It is allowed twice that period from becoming unreachable. Usually one period has passed by its
 * removal, but a member that was downed just before the partition is removed as soon as it is unreachable.
 */
export class RemovalMargin {
  readonly #marginMs: number
  /** When each member became unreachable, by node key. Includes recently removed members. */
  readonly #unreachableSince = new Map<string, number>()

  /** `marginMs` is the stability period before a downing decision. */
  constructor(marginMs: number) {
    this.#marginMs = marginMs
  }

  /** Records unreachable members. Call it for every view, before `marginEndsAt`. */
  onMembersChanged(members: readonly Member[], unreachable: readonly Member[], now: number): void {
    if (unreachable.length === 0 && this.#unreachableSince.size === 0) return
    const silent = new Set(unreachable.map(({ node }) => nodeKey(node)))
    for (const { node } of members) {
      const key = nodeKey(node)
      if (!silent.has(key)) this.#unreachableSince.delete(key)
      else if (!this.#unreachableSince.has(key)) this.#unreachableSince.set(key, now)
    }
    for (const [key, since] of this.#unreachableSince) {
      if (!silent.has(key) && now - since > KEPT_MS) this.#unreachableSince.delete(key)
    }
  }

  /** Returns the time by which `node`, removed at `now`, has stopped. */
  marginEndsAt(node: UniqueAddress, now: number): number {
    const silentSince = this.#unreachableSince.get(nodeKey(node)) ?? now - this.#marginMs
    return Math.max(now + this.#marginMs, silentSince + 2 * this.#marginMs)
  }
}

/** How long `#unreachableSince` keeps a removed member. */
const KEPT_MS = 600_000
