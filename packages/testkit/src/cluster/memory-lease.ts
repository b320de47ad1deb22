import type { Lease, UniqueAddress } from '@troupe/cluster'

/**
 * A lease in memory that the nodes of a simulated cluster share, for tests of the strategy
 * `LeaseMajority`: `settings: { downing: { strategy: 'LeaseMajority', lease: (node) => leases.for(node) } }`.
 */
export class MemoryLeases {
  readonly #fates = new Map<string, 'Fails' | 'IsSilent'>()
  #holder: string | undefined

  /** The address of the node that has the lease, if any. */
  get holder(): string | undefined {
    return this.#holder
  }

  /** Returns a node's handle to the lease. */
  for({ address }: UniqueAddress): Lease {
    return {
      acquire: () =>
        this.#asked(address, () => {
          this.#holder ??= address
          return this.#holder === address
        }),
      release: () =>
        this.#asked(address, () => {
          if (this.#holder === address) this.#holder = undefined
          return true
        }),
      check: () => this.#holder === address,
    }
  }

  /** Makes lease requests from `address` fail or hang. */
  cutOff(address: string, how: 'Fails' | 'IsSilent' = 'Fails'): void {
    this.#fates.set(address, how)
  }

  /** Releases the lease and undoes every `cutOff`. */
  reset(): void {
    this.#holder = undefined
    this.#fates.clear()
  }

  #asked(address: string, answer: () => boolean): Promise<boolean> {
    switch (this.#fates.get(address)) {
      case 'Fails':
        return Promise.reject(new Error('the lease cannot be reached'))
      case 'IsSilent':
        return new Promise<boolean>(() => {})
      case undefined:
        return Promise.resolve(answer())
    }
  }
}
