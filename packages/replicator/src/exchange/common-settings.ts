import { hashName } from '../replica-table.ts'

/** Whom a node tells of changes: everybody, or its neighbours, of which the node that hears this is one or not. */
export type Tells = (typeof TELLS)[number]
export const TELLS = ['Everybody', 'You', 'NotYou'] as const

/** What a node says to another one of the settings that all should have in common. */
export interface CommonSettingsSaid {
  readonly tombstoneMs: number
  /** A hash of `expireAfterMs`. */
  readonly expiry: number
  /** What came of `areNeighbours`. */
  readonly tells: Tells
}

/** A setting that another node has otherwise: with what it is on this one, and there if that is known. */
export type DifferentSetting =
  | { readonly name: 'tombstoneMs'; readonly here: number; readonly there: number }
  | { readonly name: 'expireAfterMs'; readonly here: Readonly<Record<string, number>> }
  | { readonly name: 'areNeighbours'; readonly here: Tells; readonly there: Tells }

interface Settings {
  readonly tombstoneMs: number
  readonly expireAfterMs: Readonly<Record<string, number>>
  readonly areNeighbours?: unknown
}

/**
 * Settings that have to be the same on all nodes. A function cannot be compared, but two nodes can say whether
 * they take each other for neighbours, and that is all that matters of it.
 */
export class CommonSettings {
  readonly #settings: Settings
  readonly #expiry: number

  constructor(settings: Settings) {
    this.#settings = settings
    const patterns = Object.entries(settings.expireAfterMs).map(([key, ms]) => `${key} ${ms}`)
    this.#expiry = hashName(patterns.toSorted().join('\n')).high
  }

  /** What another node should know; `isNeighbour`: whether this one tells it of changes. */
  said(isNeighbour: boolean): CommonSettingsSaid {
    const { tombstoneMs, areNeighbours } = this.#settings
    const toNeighbours = isNeighbour ? 'You' : 'NotYou'
    const tells = areNeighbours === undefined ? 'Everybody' : toNeighbours
    return { tombstoneMs, expiry: this.#expiry, tells }
  }

  /** What is different on a node that has said `there`. */
  differences(there: CommonSettingsSaid, isNeighbour: boolean): readonly DifferentSetting[] {
    const here = this.said(isNeighbour)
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
