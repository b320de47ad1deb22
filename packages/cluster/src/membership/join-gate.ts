import type { ArbiterDriver } from '../arbiter/arbiter-driver.ts'
import type { StoreProof } from '../arbiter/shared-store.ts'
import type { UniqueAddress } from '../node-address.ts'
import type { ConfigDifference, JoinConfig } from './join-config.ts'

/** `Ignore`: the node gets no reply. It asks again, or with an arbiter forms a cluster of its own. */
export type JoinVerdict = 'Admit' | 'Ignore' | 'Refuse'

/** Keeps a node that uses a copy of the store out of the cluster. */
export class JoinGate {
  readonly #arbiter: ArbiterDriver | undefined
  readonly #proof: StoreProof | undefined
  /** Uids of the latest applicants that must use this store. */
  readonly #toProve = new Set<string>()

  constructor(arbiter: ArbiterDriver | undefined, proof: StoreProof | undefined) {
    this.#arbiter = arbiter
    this.#proof = proof
  }

  /** A node sends its settings before it asks to join. */
  introduced({ uid }: UniqueAddress, config: JoinConfig): void {
    if (this.#proof === undefined || config.get(STORE_IDENTITY) !== this.#proof.identity) return
    this.#toProve.add(uid)
    const [oldest] = this.#toProve
    if (this.#toProve.size > APPLICANTS_MAX) this.#toProve.delete(oldest as string)
  }

  /** A promise if the store has to be read. */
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

/** Sent with the settings of a joining node. No member has a setting of this name to compare it with. */
export const STORE_IDENTITY = 'troupe.store'

export const USES_A_COPY: ConfigDifference = {
  name: 'store',
  joining: 'a copy or another store, which needs seeds of its own',
  cluster: 'the store of the running cluster',
}

const APPLICANTS_MAX = 1_000
