import type { ArbiterDriver } from '../arbiter/arbiter-driver.ts'
import type { StoreProof } from '../arbiter/shared-store.ts'
import type { UniqueAddress } from '../node-address.ts'
import type { ConfigDifference, JoinConfig } from './join-config.ts'

/** With `Ignore`, the joining node gets no reply. It retries, or with an arbiter forms its own cluster. */
export type JoinVerdict = 'Admit' | 'Ignore' | 'Refuse'

/** Keeps a node that uses a copy of the store out of the cluster. */
export class JoinGate {
  readonly #arbiter: ArbiterDriver | undefined
  readonly #storeProof: StoreProof | undefined
  /** Uids of recent joining nodes that must prove that they share this store. */
  readonly #uidsToVerify = new Set<string>()

  constructor(arbiter: ArbiterDriver | undefined, proof: StoreProof | undefined) {
    this.#arbiter = arbiter
    this.#storeProof = proof
  }

  /** Notes from a joining node's settings whether it claims to use this store. */
  onInitJoin({ uid }: UniqueAddress, config: JoinConfig): void {
    if (this.#storeProof === undefined || config.get(STORE_IDENTITY) !== this.#storeProof.identity)
      return
    this.#uidsToVerify.add(uid)
    const [oldest] = this.#uidsToVerify
    if (this.#uidsToVerify.size > APPLICANTS_MAX) this.#uidsToVerify.delete(oldest as string)
  }

  /** Decides whether to admit a node. Returns a promise if the store must be read. */
  check({ uid }: UniqueAddress): 'Admit' | Promise<JoinVerdict> {
    const arbiter = this.#arbiter
    if (arbiter !== undefined) {
      if (arbiter.machine.isInRoster(uid)) return 'Admit'
      return arbiter
        .awaitFreshRound()
        .then(() => (arbiter.machine.isInRoster(uid) ? 'Admit' : 'Ignore'))
    }
    if (this.#storeProof === undefined || !this.#uidsToVerify.has(uid)) return 'Admit'
    return this.#storeProof.hasSeen(uid).then((isSeen) => (isSeen ? 'Admit' : 'Refuse'))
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
