import { entity } from 'troupe'
import type { Part } from './parts.ts'
import type { Retired } from './retired.ts'

export interface Head {
  readonly revision: number
  /** The keys of the catalog's parts, in order. */
  readonly parts?: readonly string[]
  /**
   * The whole catalog as gzipped JSON, as release 0.2.0 stored it. The next catalog change replaces it with `parts`.
   */
  readonly catalog?: Uint8Array
  /** The ids of the latest takedowns (pauses and removals), so that each is applied once. */
  readonly takedowns: readonly string[]
  /**
   * Hashes that identify recently removed catalog items. When a production node imports its catalog file at startup,
   * these items stay removed unless `fileTakedowns` allows restoring them.
   */
  readonly removed?: readonly string[]
  /**
   * The pauses and removals made by a catalog file, not by the API. Absent in a `Head` from release 0.3.0 or earlier.
   */
  readonly fileTakedowns?: readonly FileTakedown[]
  readonly imported?: Imported
  /**
   * The former entity ids of campaigns that were recently removed or changed advertiser. Absent in release 0.8.0 and
   * earlier.
   */
  readonly retired?: readonly Retired[]
}

/**
 * A pause or removal made by a catalog file, not by the API. `item` is a hash that identifies the catalog item.
 *
 * `node` is the node that made the change by reloading its file. Another node's file may be outdated, so importing it
 * at startup must not undo the change. If `node` is null, any node may undo the change.
 */
export type FileTakedown = readonly [item: string, node: string | null]

export interface Imported {
  readonly parts: readonly string[]
  readonly node: string
  /** Hashes of the most recently imported files, newest last. */
  readonly files: readonly string[]
}

export interface CatalogState {
  current: Head
  /** The keys of parts added for the next revision. */
  added?: string[]
  /** The last imported file as gzipped JSON, as release 0.2.0 stored it. */
  imported?: Uint8Array
}

/**
 * The source of truth for campaigns and sites. A catalog can be too large for one call or transaction, so it is split
 * into parts. A node adds the changed parts one by one, and then commits the list of all parts. The node retries if
 * another node has committed first.
 */
export const catalogEntity = entity('catalog', {
  state: { current: { revision: 0, parts: [], takedowns: [] } } as CatalogState,
  collections: { parts: [] as Part },
  queries: {
    head: ({ state }, known: number) =>
      state.current.revision > known ? state.current : undefined,
    revision: ({ state }) => state.current.revision,
    gzippedImport: ({ state }) => state.imported,
  },
  methods: {
    /** Returns one part of the catalog, or undefined if a later revision has deleted it. */
    part: (self, key: string) => self.collection('parts').get(key),

    add(self, revision: number, key: string, part: Part) {
      if (revision !== self.state.current.revision + 1) return
      self.collection('parts').set(key, part)
      ;(self.state.added ??= []).push(key)
    },

    commit(self, next: Head) {
      const { current, added = [], imported } = self.state
      if (next.revision !== current.revision + 1) return false
      const used = new Set(keysOf(next))
      for (const key of [...keysOf(current), ...added])
        if (!used.has(key)) self.collection('parts').delete(key)
      self.state = { current: next, ...(next.imported === undefined && { imported }) }
      return true
    },
  },
})

export function keysOf({ parts = [], imported }: Head): string[] {
  return [...parts, ...(imported?.parts ?? [])]
}
