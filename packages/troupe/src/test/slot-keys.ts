import type { Cluster } from '@troupe/cluster'
import type { SlotStore } from '@troupe/replicator/spi'

/**
 * Stores durable keys for a test cluster with an arbiter. As in production, keys belong to a node slot: an identity
 * that a replacement node can inherit.
 */
export class SlotKeys {
  readonly #slots = new Map<string, { records: Map<number, Uint8Array>; owner: Cluster }>()

  /** Returns a node's key store. `load` waits for a node slot, and makes writes by the slot's previous owner fail. */
  storeOf(owner: Cluster, travel: () => Promise<void>): SlotStore {
    let own = ''
    const remote = async <T>(act: () => T): Promise<T> => {
      await travel()
      const result = act()
      await travel()
      return result
    }
    return {
      load: async () => {
        own = (await owner.slot({ timeoutMs: SLOT_MS })) ?? ''
        const records = this.#slots.get(own)?.records ?? new Map<number, Uint8Array>()
        this.#slots.set(own, { records, owner })
        return new Map(records)
      },
      write: (changes) =>
        remote(() => {
          const opened = this.#slots.get(own)
          if (opened?.owner !== owner)
            throw new Error(`another node has opened the durable keys of slot ${own}`)
          for (const [id, record] of changes)
            if (record === undefined) opened.records.delete(id)
            else opened.records.set(id, record)
        }),
      close: async () => {},
      troupeSlots: {
        get own() {
          return own
        },
        headers: () => remote(() => new Map(this.#headersWithout(own))),
        load: (slot) => remote(() => new Map(this.#slots.get(slot)?.records)),
      },
    }
  }

  *#headersWithout(own: string): Generator<[slot: string, header: Uint8Array]> {
    for (const [slot, { records }] of this.#slots) {
      const header = records.get(0)
      if (slot !== own && header !== undefined) yield [slot, header]
    }
  }
}

const SLOT_MS = 120_000
