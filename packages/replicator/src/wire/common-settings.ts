import { hashName } from '../table/replica-table.ts'

/** Where the sender pushes changes: to all nodes, or only to neighbours, which include the receiver (`You`) or not. */
export type PushTargets = (typeof PUSH_TARGETS)[number]
export const PUSH_TARGETS = ['Everybody', 'You', 'NotYou'] as const

/** A node's report of the settings that must match across the cluster. */
export interface SettingsReport {
  readonly tombstoneMs: number
  /** A hash of `expireAfterMs`. */
  readonly expiry: number
  /** The result of `areNeighbours` for the receiver. */
  readonly tells: PushTargets
}

/** A mismatched setting, with its local value and, if known, the peer's. */
export type DifferentSetting =
  | { readonly name: 'tombstoneMs'; readonly here: number; readonly there: number }
  | { readonly name: 'expireAfterMs'; readonly here: Readonly<Record<string, number>> }
  | { readonly name: 'areNeighbours'; readonly here: PushTargets; readonly there: PushTargets }

interface Settings {
  readonly tombstoneMs: number
  readonly expireAfterMs: Readonly<Record<string, number>>
  readonly areNeighbours?: unknown
}

/**
 * Compares the settings that must match on all nodes. `areNeighbours` is a function, so two nodes compare only its
 * result for each other.
 */
export class SettingsComparer {
  readonly #settings: Settings
  readonly #expiryHash: number

  constructor(settings: Settings) {
    this.#settings = settings
    const patterns = Object.entries(settings.expireAfterMs).map(([key, ms]) => `${key} ${ms}`)
    this.#expiryHash = hashName(patterns.toSorted().join('\n')).high
  }

  /** Builds this node's settings report for a peer. */
  reportFor(isNeighbour: boolean): SettingsReport {
    const { tombstoneMs, areNeighbours } = this.#settings
    const toNeighbours = isNeighbour ? 'You' : 'NotYou'
    const tells = areNeighbours === undefined ? 'Everybody' : toNeighbours
    return { tombstoneMs, expiry: this.#expiryHash, tells }
  }

  /** Returns the settings that differ from a peer's report. */
  differences(there: SettingsReport, isNeighbour: boolean): readonly DifferentSetting[] {
    const here = this.reportFor(isNeighbour)
    const { tombstoneMs, expireAfterMs } = this.#settings
    const different: DifferentSetting[] = []
    if (there.tombstoneMs !== tombstoneMs)
      different.push({ name: 'tombstoneMs', here: tombstoneMs, there: there.tombstoneMs })
    if (there.expiry !== here.expiry) different.push({ name: 'expireAfterMs', here: expireAfterMs })
    if (there.tells !== here.tells)
      different.push({ name: 'areNeighbours', here: here.tells, there: there.tells })
    return different
  }
}
