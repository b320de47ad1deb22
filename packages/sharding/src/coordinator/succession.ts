import type { UniqueAddress } from '@troupe/cluster'
import { compareText, sameNode } from '@troupe/cluster/spi'
import { type Claim, nextTerm, type StoredHomes } from './stored-homes.ts'

export type SuccessionEffect =
  /** Read what a majority has stored, then call `loaded`. */
  | { readonly type: 'Load'; readonly isLater: boolean }
  /** Store the claim on a majority in place of `outdated` ones, read again, then call `claimed`. */
  | { readonly type: 'Claim'; readonly claim: Claim; readonly outdated: readonly Claim[] }
  /** Remove this node's claim, then call `withdrawn`. */
  | { readonly type: 'Withdraw'; readonly isLater: boolean }
  /** This node coordinates from now on. */
  | { readonly type: 'Begin'; readonly stored: StoredHomes }
  /** Another node coordinates. Redirect the regions that tried to register with this one. */
  | { readonly type: 'Redirect' }

/**
 * Elects the shard coordinator of one entity type. Does no I/O.
 *
 * The oldest node runs for a vacant role, and so does a leaving coordinator's chosen successor, possibly concurrently.
 * So a candidate first claims a *term*: it writes its claim to a majority, then reads all claims from a majority. Of
 * two candidates, at least one sees both claims, withdraws and retries, so two never coordinate. Only the lower uid
 * retries immediately, which breaks the tie.
 *
 * Stages: Idle → Loading → Coordinating → Resigned, and back to Loading if a region reports a later term. Invariant: an
 * idle node has no claim that could block others.
 */
export class Succession {
  readonly #self: UniqueAddress
  readonly #isMember: (node: UniqueAddress) => boolean
  #stage: 'Idle' | 'Loading' | 'Coordinating' | 'Resigned' = 'Idle'
  #term = 0
  #holder: Claim | undefined
  #predecessor: Claim | undefined
  #comesBackAtOnce = false

  constructor(self: UniqueAddress, isMember: (node: UniqueAddress) => boolean) {
    this.#self = self
    this.#isMember = isMember
  }

  get stage(): 'Idle' | 'Loading' | 'Coordinating' | 'Resigned' {
    return this.#stage
  }

  /** This node's term, or the highest one that it has seen. */
  get term(): number {
    return this.#term
  }

  /** The claim of another member that is believed to coordinate. */
  get holder(): Claim | undefined {
    return this.#holder !== undefined && this.#isMember(this.#holder.node)
      ? this.#holder
      : undefined
  }

  /** The coordinator that chose this node as its successor. */
  get predecessor(): UniqueAddress | undefined {
    return this.#predecessor?.node
  }

  /**
   * Starts an election if the role is vacant and `isOldest`: this is the oldest eligible node, or acts in its place.
   */
  membersChanged(isOldest: boolean): readonly SuccessionEffect[] {
    const isOurTurn = isOldest && this.#stage === 'Idle' && this.holder === undefined
    return isOurTurn ? this.#load() : []
  }

  /** Handles a leaving coordinator's request that this node succeed it. */
  takeOver(from: UniqueAddress, term: number): readonly SuccessionEffect[] {
    if (this.#stage === 'Coordinating') return []
    this.#predecessor = { node: from, term }
    return this.#stage === 'Idle' ? this.#load() : []
  }

  #load(): readonly SuccessionEffect[] {
    this.#stage = 'Loading'
    return [{ type: 'Load', isLater: false }]
  }

  /**
   * Handles the result of `Load`. `stored` is undefined without a majority, which forces a retry. `age` is this node's
   * `upNumber`.
   */
  loaded(stored: StoredHomes | undefined, age: number): readonly SuccessionEffect[] {
    if (stored === undefined) return [{ type: 'Load', isLater: true }]
    // Never lower the term: withdrawn claims vanish from the store, but their terms are spent.
    this.#term = Math.max(this.#term, stored.term)
    const [rival] = this.#rivals(stored)
    if (rival === undefined) {
      const term = nextTerm(this.#term, age)
      return [{ type: 'Claim', claim: { node: this.#self, term }, outdated: stored.claims }]
    }
    // Withdraw this node's leftover claim, from an unconfirmed write or a superseded term.
    if (stored.claims.some(({ node }) => sameNode(node, this.#self))) return this.#withdraw(false)
    this.#holder = rival
    this.#stage = 'Idle'
    return [{ type: 'Redirect' }]
  }

  /** Handles the state read back after claiming `term`. `stored` is undefined if the outcome is unknown. */
  claimed(stored: StoredHomes | undefined, term: number): readonly SuccessionEffect[] {
    if (stored === undefined) return [{ type: 'Load', isLater: true }]
    const rivals = this.#rivals(stored)
    if (rivals.length > 0) {
      return this.#withdraw(rivals.every(({ node }) => compareText(this.#self.uid, node.uid) < 0))
    }
    this.#stage = 'Coordinating'
    this.#term = term
    return [{ type: 'Begin', stored }]
  }

  /** Returns other members' claims, highest term first, except that of the resigned predecessor. */
  #rivals({ claims }: StoredHomes): readonly Claim[] {
    const predecessor = this.#predecessor
    const hasResigned = ({ node, term }: Claim): boolean =>
      predecessor !== undefined && sameNode(node, predecessor.node) && term <= predecessor.term
    return claims
      .filter((claim) => !sameNode(claim.node, this.#self) && this.#isMember(claim.node))
      .filter((claim) => !hasResigned(claim))
      .toSorted((one, other) => other.term - one.term)
  }

  #withdraw(comesBackAtOnce: boolean): readonly SuccessionEffect[] {
    this.#comesBackAtOnce = comesBackAtOnce
    return [{ type: 'Withdraw', isLater: false }]
  }

  /** Retries the withdrawal until it is confirmed, so that the claim blocks no other node, and then reloads. */
  withdrawn(isDone: boolean): readonly SuccessionEffect[] {
    if (!isDone) return [{ type: 'Withdraw', isLater: true }]
    return [{ type: 'Load', isLater: !this.#comesBackAtOnce }]
  }

  /** Restarts the election on seeing a later term. Either that coordinator is active, or its stored state was lost. */
  overruled(term: number): readonly SuccessionEffect[] {
    this.#term = term
    this.#predecessor = undefined
    return this.#load()
  }

  /** Records that this leaving node has asked a successor to take over. */
  resigned(): void {
    this.#stage = 'Resigned'
  }

  /** Records that `node` has taken over. Returns false for an unexpected or outdated report. */
  followedBy(node: UniqueAddress, term: number): boolean {
    if (this.#stage !== 'Resigned' || term <= this.#term) return false
    this.#holder = { node, term }
    return true
  }
}
