import { VersionedMap } from '@troupe/crdt/spi'
import type { Entry } from '../table/replica-table.ts'

/**
 * Returns the wall-clock time before which the tombstones of mirrors are left out of digests: 40 to 50 minutes ago. Like
 * `TombstoneHorizon.digestCutoff`, it advances in steps, at the same time on all nodes.
 */
export function mirrorDigestCutoff(wallMs: number): number {
  return (Math.floor(wallMs / STEP_MS) - 4) * STEP_MS
}

/**
 * Drops the tombstones of mirrors after about an hour, instead of `tombstoneMs`.
 *
 * No stored copy or handover has a mirror, so only a member can bring back an older entry. A tombstone therefore goes
 * only after this node has had it through a *calm period*, in which all members were reachable. That does not depend on
 * the clock of the node that wrote it.
 */
export class MirrorRemovals {
  /** When the running calm period began on the monotonic clock, and each mirror's change number at that time. */
  #period: { readonly since: number; readonly changes: ReadonlyMap<Entry, number> } | undefined

  /** Ends the calm period without dropping anything. */
  interrupt(): void {
    this.#period = undefined
  }

  /** `isAcknowledged` returns whether the peers have acknowledged all that was queued over `ageMs` ago. */
  tick(
    mirrors: ReadonlySet<Entry>,
    now: number,
    wallMs: number,
    isAcknowledged: (ageMs: number) => boolean,
  ): void {
    const period = this.#period
    if (period !== undefined) {
      if (now - period.since < CALM_MS) return
      // After a process pause, the period has passed although nothing was sent.
      if (isAcknowledged(CALM_MS)) {
        // Two more steps, so that a peer whose clock is behind does not send them again.
        const beforeMs = mirrorDigestCutoff(wallMs) - 2 * STEP_MS
        for (const [{ value }, changes] of period.changes)
          if (value instanceof VersionedMap) value.forgetTombstones(beforeMs, changes)
      }
    }
    const changes = new Map(mirrors.values().map((entry) => [entry, entry.changes]))
    this.#period = { since: now, changes }
  }
}

const STEP_MS = 600_000
const CALM_MS = 300_000
