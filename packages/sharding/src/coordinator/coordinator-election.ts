import type { UniqueAddress } from '@troupe/cluster'
import { compareText, sameNode } from '@troupe/cluster/spi'
import { type Claim, nextTerm, type StoredHomes } from './stored-homes.ts'

export type ElectionEffect =
  /** Read what a majority has stored, then call `onStateLoaded`. */
  | { readonly type: 'Load'; readonly isLater: boolean }
  /** Store the claim on a majority in place of `outdated` ones, read again, then call `onClaimStored`. */
  | { readonly type: 'Claim'; readonly claim: Claim; readonly outdated: readonly Claim[] }
  /** Remove this node's claim, then call `onClaimWithdrawn`. */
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
export class CoordinatorElection {
  readonly #self: UniqueAddress
  readonly #isMember: (node: UniqueAddress) => boolean
  #stage: 'Idle' | 'Loading' | 'Coordinating' | 'Resigned' = 'Idle'
  #term = 0
  #coordinatorClaim: Claim | undefined
  #predecessor: Claim | undefined
  #retriesImmediately = false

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
  get coordinatorClaim(): Claim | undefined {
    const claim = this.#coordinatorClaim
    return claim !== undefined && this.#isMember(claim.node) ? claim : undefined
  }

  /** The coordinator that chose this node as its successor. */
  get predecessor(): UniqueAddress | undefined {
    return this.#predecessor?.node
  }

  /**
   * Starts an election if the role is vacant and `isOldest`: this is the oldest eligible node, or acts in its place.
   */
  onMembersChanged(isOldest: boolean): readonly ElectionEffect[] {
    const isOurTurn = isOldest && this.#stage === 'Idle' && this.coordinatorClaim === undefined
    return isOurTurn ? this.#startLoading() : []
  }

  /** Handles a leaving coordinator's request that this node succeed it. */
  onTakeOver(from: UniqueAddress, term: number): readonly ElectionEffect[] {
    if (this.#stage === 'Coordinating') return []
    this.#predecessor = { node: from, term }
    return this.#stage === 'Idle' ? this.#startLoading() : []
  }

  #startLoading(): readonly ElectionEffect[] {
    this.#stage = 'Loading'
    return [{ type: 'Load', isLater: false }]
  }

  /**
   * Handles the result of `Load`. `stored` is undefined without a majority, which forces a retry. `age` is this node's
   * `upNumber`.
   */
  onStateLoaded(stored: StoredHomes | undefined, age: number): readonly ElectionEffect[] {
    if (stored === undefined) return [{ type: 'Load', isLater: true }]
    // Never lower the term: withdrawn claims vanish from the store, but their terms are spent.
    this.#term = Math.max(this.#term, stored.term)
    const [rival] = this.#rivalClaims(stored)
    if (rival === undefined) {
      const term = nextTerm(this.#term, age)
      return [{ type: 'Claim', claim: { node: this.#self, term }, outdated: stored.claims }]
    }
    // Withdraw this node's leftover claim, from an unconfirmed write or a superseded term.
    if (stored.claims.some(({ node }) => sameNode(node, this.#self)))
      return this.#withdrawClaim(false)
    this.#coordinatorClaim = rival
    this.#stage = 'Idle'
    return [{ type: 'Redirect' }]
  }

  /** Handles the state read back after claiming `term`. `stored` is undefined if the outcome is unknown. */
  onClaimStored(stored: StoredHomes | undefined, term: number): readonly ElectionEffect[] {
    if (stored === undefined) return [{ type: 'Load', isLater: true }]
    const rivals = this.#rivalClaims(stored)
    const hasLowestUid = rivals.every(({ node }) => compareText(this.#self.uid, node.uid) < 0)
    if (rivals.length > 0) return this.#withdrawClaim(hasLowestUid)
    this.#stage = 'Coordinating'
    this.#term = term
    return [{ type: 'Begin', stored }]
  }

  /** Returns other members' claims, highest term first, except that of the resigned predecessor. */
  #rivalClaims({ claims }: StoredHomes): readonly Claim[] {
    const predecessor = this.#predecessor
    const hasResigned = ({ node, term }: Claim): boolean =>
      predecessor !== undefined && sameNode(node, predecessor.node) && term <= predecessor.term
    return claims
      .filter((claim) => !sameNode(claim.node, this.#self) && this.#isMember(claim.node))
      .filter((claim) => !hasResigned(claim))
      .toSorted((one, other) => other.term - one.term)
  }

  #withdrawClaim(comesBackAtOnce: boolean): readonly ElectionEffect[] {
    this.#retriesImmediately = comesBackAtOnce
    return [{ type: 'Withdraw', isLater: false }]
  }

  /** Retries the withdrawal until it is confirmed, so that the claim blocks no other node, and then reloads. */
  onClaimWithdrawn(isDone: boolean): readonly ElectionEffect[] {
    if (!isDone) return [{ type: 'Withdraw', isLater: true }]
    return [{ type: 'Load', isLater: !this.#retriesImmediately }]
  }

  /** Restarts the election on seeing a later term. Either that coordinator is active, or its stored state was lost. */
  onHigherTerm(term: number): readonly ElectionEffect[] {
    this.#term = term
    this.#predecessor = undefined
    return this.#startLoading()
  }

  /** Records that this leaving node has asked a successor to take over. */
  markResigned(): void {
    this.#stage = 'Resigned'
  }

  /** Records that `node` has taken over. Returns false for an unexpected or outdated report. */
  onSuccessorTookOver(node: UniqueAddress, term: number): boolean {
    if (this.#stage !== 'Resigned' || term <= this.#term) return false
    this.#coordinatorClaim = { node, term }
    return true
  }
}
