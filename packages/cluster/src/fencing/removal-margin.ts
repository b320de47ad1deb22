import { nodeKey, type UniqueAddress } from '../node-address.ts'
import type { Member } from '../membership/member.ts'

/**
 * When the process of a removed member has certainly stopped working for others, if nobody has seen it end.
 *
 * It may live on, on its side of a split, and stops by the same rule as we: once it has found out that it is
 * cut off, which it does when we find out too, and has waited for the picture to stay the same. It gets that
 * time twice. Mostly we have waited as long before the removal. But one that was downed for another reason,
 * and was cut off before it could hear of it, is removed as soon as it is silent.
 *
 * Pure.
 */
export class RemovalMargin {
  readonly #marginMs: number
  /** Since when members have been unreachable, by node key; also of some that are none any more. */
  readonly #silentSince = new Map<string, number>()

  /** `marginMs`: how long a picture has to stay the same before anybody goes. */
  constructor(marginMs: number) {
    this.#marginMs = marginMs
  }

  /** To be told of every view before `stoppedAt` is asked. */
  viewed(members: readonly Member[], unreachable: readonly Member[], now: number): void {
    if (unreachable.length === 0 && this.#silentSince.size === 0) return
    const silent = new Set(unreachable.map(({ node }) => nodeKey(node)))
    for (const { node } of members) {
      const key = nodeKey(node)
      if (!silent.has(key)) this.#silentSince.delete(key)
      else if (!this.#silentSince.has(key)) this.#silentSince.set(key, now)
    }
    for (const [key, since] of this.#silentSince) {
      if (!silent.has(key) && now - since > KEPT_MS) this.#silentSince.delete(key)
    }
  }

  /** `node` is removed `now`. */
  stoppedAt(node: UniqueAddress, now: number): number {
    const silentSince = this.#silentSince.get(nodeKey(node)) ?? now - this.#marginMs
    return Math.max(now + this.#marginMs, silentSince + 2 * this.#marginMs)
  }
}

/** How long it is remembered that somebody who is no member any more was silent. */
const KEPT_MS = 600_000
