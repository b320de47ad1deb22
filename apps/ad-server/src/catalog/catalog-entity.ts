import { gunzipSync, gzipSync } from 'node:zlib'
import { entity, UserError } from 'troupe'
import type { Scenario } from '../scenario.ts'
import { applyChange, applyTakedown, type Change, merged, validated } from './changes.ts'

/** One version of the catalog. */
export interface Snapshot {
  revision: number
  /** From `pack`. */
  catalog: Uint8Array
  /** The ids of the latest takedowns, so that each is applied once. */
  takedowns: string[]
}

/** Compressed, a catalog of 10,000 pages fits into one call. */
export function pack(catalog: Scenario): Uint8Array {
  const bytes = new Uint8Array(gzipSync(JSON.stringify(catalog)))
  if (bytes.length <= 600_000) return bytes
  throw new UserError(
    'TOO_LARGE',
    'the catalog would exceed 600 kB compressed; remove campaigns or pages',
  )
}

export function unpack(bytes: Uint8Array): Scenario {
  return JSON.parse(gunzipSync(bytes).toString()) as Scenario
}

const EMPTY = pack(validated({}))

/** The source of truth for campaigns and sites. Each method is a transaction: a throw changes nothing. */
export const catalogEntity = entity('catalog', {
  state: { current: { revision: 0, catalog: EMPTY, takedowns: [] } as Snapshot, imported: EMPTY },
  methods: {
    /** Applies pending takedowns and then `change`, so that a resume always follows its pause. */
    update({ state: { current } }, takedowns: ReadonlyMap<string, Change>, change?: Change) {
      const fresh = [...takedowns].filter(([id]) => !current.takedowns.includes(id))
      if (fresh.length === 0 && change === undefined) return current
      const catalog = unpack(current.catalog)
      for (const [, takedown] of fresh) applyTakedown(catalog, takedown)
      if (change !== undefined) applyChange(catalog, change)
      current.takedowns = [...current.takedowns, ...fresh.map(([id]) => id)].slice(-5_000)
      return commit(current, catalog)
    },

    /** Applies what has changed in a catalog file since its last import. */
    import({ state }, file: Uint8Array) {
      if (Buffer.compare(file, state.imported) === 0) return state.current
      const catalog = merged(unpack(state.imported), unpack(file), unpack(state.current.catalog))
      state.imported = file
      return commit(state.current, catalog)
    },
  },
})

function commit(current: Snapshot, catalog: unknown): Snapshot {
  current.catalog = pack(validated(catalog))
  current.revision++
  return current
}
