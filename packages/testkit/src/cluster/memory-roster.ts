import type { Arbiter } from '@troupe/cluster'

/** A test cluster's in-memory membership record, accessed through `Arbiter`. */
export class MemoryRoster {
  /** Executes a node's store request. A test app replaces this to inject store faults. */
  serve: <T>(node: string, act: () => Promise<T>, travel: () => Promise<void>) => Promise<T> = (
    _node,
    act,
  ) => act()
  #record: Awaited<ReturnType<Arbiter['read']>>

  /**
   * Creates a node's arbiter. `travel` delays each request and reply, and never resolves once the process has ended.
   */
  arbiterOf(node: string, travel: () => Promise<void>): Arbiter {
    const request = async <T>(act: () => T): Promise<T> => {
      await travel()
      try {
        return await this.serve(node, async () => act(), travel)
      } finally {
        await travel()
      }
    }
    return {
      read: () => request(() => this.#record),
      swap: (version, value) =>
        request(() => {
          if ((this.#record?.version ?? 0) !== version) return false
          this.#record = { version: version + 1, value }
          return true
        }),
    }
  }
}

/** The roster of each simulated `World` that uses an arbiter. */
export const rosters: WeakMap<object, MemoryRoster> = new WeakMap()
