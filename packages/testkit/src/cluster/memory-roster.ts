import type { Arbiter } from '@troupe/cluster'

/** The arbiter's record for one test cluster. */
export class MemoryRoster {
  /** Runs a request of `node` at the store. The store of a test app replaces it, to inject its faults. */
  serve: <T>(node: string, act: () => Promise<T>, travel: () => Promise<void>) => Promise<T> = (
    _node,
    act,
  ) => act()
  #record: Awaited<ReturnType<Arbiter['read']>>

  /** `travel` precedes each request and its reply. It does not resolve after the process has ended. */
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

/** By world: the rosters of the simulated clusters that have `arbiter: true`. */
export const rosters: WeakMap<object, MemoryRoster> = new WeakMap()
