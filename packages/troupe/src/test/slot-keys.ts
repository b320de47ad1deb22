import type { Cluster } from '@troupe/cluster'
import type { DurableStore } from '@troupe/replicator'
import { MemoryStore } from '@troupe/testkit'

/**
 * Stores durable keys for a test cluster with an arbiter. As in production, keys belong to a node slot: an identity
 * that a replacement node can inherit.
 */
export class SlotKeys {
  readonly #slots = new Map<string | undefined, { keys: MemoryStore; owner: Cluster }>()

  /** Returns a node's key store. `load` waits for a node slot, and makes writes by the slot's previous owner fail. */
  storeOf(owner: Cluster, travel: () => Promise<void>): DurableStore {
    let slot: string | undefined
    return {
      load: async () => {
        slot = await owner.slot({ timeoutMs: SLOT_MS })
        const keys = this.#slots.get(slot)?.keys ?? new MemoryStore()
        this.#slots.set(slot, { keys, owner })
        return await keys.load()
      },
      write: async (changes) => {
        await travel()
        const opened = this.#slots.get(slot)
        if (opened?.owner !== owner)
          throw new Error(`another node has opened the durable keys of slot ${slot}`)
        await opened.keys.write(changes)
        await travel()
      },
      close: async () => {},
    }
  }
}

const SLOT_MS = 120_000
