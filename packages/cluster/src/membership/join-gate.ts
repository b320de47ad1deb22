import type { ArbiterDriver } from '../arbiter/arbiter-driver.ts'
import type { StoreProof } from '../arbiter/shared-store.ts'
import type { UniqueAddress } from '../node-address.ts'
import type { ConfigDifference, JoinConfig } from './join-config.ts'

/** With `Ignore`, the joining node gets no reply. It retries, or with an arbiter forms its own cluster. */
export type JoinVerdict = 'Admit' | 'Ignore' | 'Refuse'

/** Keeps a node that uses a copy of the store out of the cluster. */
export class JoinGate {
  readonly #arbiter: ArbiterDriver | undefined
  readonly #proof: StoreProof | undefined
  /** Uids of recent joining nodes that must prove that they share this store. */
  readonly #toProve = new Set<string>()

  constructor(arbiter: ArbiterDriver | undefined, proof: StoreProof | undefined) {
    this.#arbiter = arbiter
    this.#proof = proof
  }

  /** Notes from a joining node's settings whether it claims to use this store. */
  introduced({ uid }: UniqueAddress, config: JoinConfig): void {
    if (this.#proof === undefined || config.get(STORE_IDENTITY) !== this.#proof.identity) return
    this.#toProve.add(uid)
    const [oldest] = this.#toProve
    if (this.#toProve.size > APPLICANTS_MAX) this.#toProve.delete(oldest as string)
  }

  /** Decides whether to admit a node. Returns a promise if the store must be read. */
  check({ uid }: UniqueAddress): 'Admit' | Promise<JoinVerdict> {
    const arbiter = this.#arbiter
    if (arbiter !== undefined) {
      if (arbiter.machine.lists(uid)) return 'Admit'
      return arbiter.refresh().then(() => (arbiter.machine.lists(uid) ? 'Admit' : 'Ignore'))
    }
    if (this.#proof === undefined || !this.#toProve.has(uid)) return 'Admit'
    return this.#proof.hasSeen(uid).then((isSeen) => (isSeen ? 'Admit' : 'Refuse'))
  }
}

/**
 * The key of the store's identity in a joining node's settings. Members have no such setting, so `configDifferences`
 * skips it.
 */
export const STORE_IDENTITY = 'troupe.store'

export const USES_A_COPY: ConfigDifference = {
  name: 'store',
  joining: 'a copy or another store, which needs seeds of its own',
  cluster: 'the store of the running cluster',
}

const APPLICANTS_MAX = 1_000
