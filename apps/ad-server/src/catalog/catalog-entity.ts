import { entity } from 'troupe'
import { refuseUntilUpgraded } from './mixed-cluster.ts'
import type { Part } from './parts.ts'
import type { Retired } from './retired.ts'

/** One version of the catalog. */
export interface Head {
  readonly revision: number
  /** The keys of the catalog's parts, in order. */
  readonly parts?: readonly string[]
  /** The whole catalog as gzipped JSON, as release 0.2.0 stored it. The next change replaces it with `parts`. */
  readonly catalog?: Uint8Array
  /** The ids of the latest takedowns, so that each is applied once. */
  readonly takedowns: readonly string[]
  /** Hashes of the latest removed items. A starting node's file restores only those in `fileTakedowns`. */
  readonly removed?: readonly string[]
  /** The takedowns that only a file has made. Missing in versions written by release 0.3.0 or earlier. */
  readonly fileTakedowns?: readonly FileTakedown[]
  readonly imported?: Imported
  /** Recently removed campaign entities. Missing in versions written by release 0.8.0 or earlier. */
  readonly retired?: readonly Retired[]
}

/**
 * The hash of an item that only a file has paused or removed, which a starting node's file may undo. After a reload,
 * only the reloading `node` may, since other nodes' files may never have had the takedown.
 */
export type FileTakedown = readonly [item: string, node: string | null]

/** The last import of a catalog file. */
export interface Imported {
  readonly parts: readonly string[]
  readonly node: string
  /** Hashes of the latest files, ending with this one. */
  readonly files: readonly string[]
}

export interface CatalogState {
  current: Head
  /** The keys of parts added for the next revision. */
  added?: string[]
  /** The last import of release 0.2.0: gzipped JSON. */
  imported?: Uint8Array
}

/**
 * The source of truth for campaigns and sites. A catalog can exceed one call and one transaction, so a node adds the
 * parts that it has changed, and then commits the list of all parts. If another node has committed first, it retries.
 */
export const catalogEntity = entity('catalog', {
  state: { current: { revision: 0, parts: [], takedowns: [] } } as CatalogState,
  collections: { parts: [] as Part },
  queries: {
    /** Returns the current head if it is newer than revision `known`. */
    head: ({ state }, known: number) =>
      state.current.revision > known ? state.current : undefined,
    revision: ({ state }) => state.current.revision,
    gzippedImport: ({ state }) => state.imported,
  },
  methods: {
    /** Returns a part, or undefined if a later revision has deleted it. */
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

    // During an upgrade, nodes on 0.2.0 read through these two methods. Their takedowns stay pending until it ends.
    update: ({ state }, _takedowns: unknown, change?: unknown) =>
      change === undefined && state.current.catalog ? state.current : refuseUntilUpgraded(),
    import: ({ state }, file: Uint8Array) =>
      state.imported && Buffer.compare(file, state.imported) === 0
        ? state.current
        : refuseUntilUpgraded(),
  },
})

export function keysOf({ parts = [], imported }: Head): string[] {
  return [...parts, ...(imported?.parts ?? [])]
}
