/** Finds the addresses of a cluster's nodes. */
export interface Discovery {
  /**
   * Resolves with possible node addresses (`host:port`) in any order, or an empty list if none is known yet. Rejects if
   * the lookup fails. Callers time out after a few seconds.
   */
  lookup(): Promise<readonly string[]>
  /** Describes the lookup in logs and errors, such as `the DNS name shop-nodes`. Default: none. */
  readonly subject?: string
}

/** Creates static and combined discoveries. See also {@link dnsDiscovery}. */
export const Discovery: {
  /** Always finds the given addresses. */
  config(addresses: readonly string[]): Discovery
  /** Tries each discovery in order, and returns the first non-empty result. Rejects if all fail. */
  firstOf(...discoveries: readonly Discovery[]): Discovery
} = {
  config: (addresses) => ({
    subject: 'the configured addresses',
    lookup: () => Promise.resolve(addresses),
  }),
  firstOf: (...discoveries) => ({
    subject: discoveries.flatMap(({ subject }) => subject ?? []).join(', then '),
    lookup: async () => {
      const failures: unknown[] = []
      for (const discovery of discoveries) {
        try {
          const found = await discovery.lookup()
          if (found.length > 0) return found
        } catch (error) {
          failures.push(error)
        }
      }
      if (failures.length === 0 || failures.length < discoveries.length) return []
      throw failures[0]
    },
  }),
}
