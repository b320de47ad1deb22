import { nodeKey, sameNode, type UniqueAddress } from '../node-address.ts'
import { type Gossip, membersOf } from '../membership/gossip.ts'
import { isVoting } from '../membership/member.ts'
import type { ShortPauseDetector } from './short-pauses.ts'

/**
 * Decides whether this node is fenced: whether it must hold back messages from other nodes, and all work
 * of its entities and singletons.
 *
 * A paused process may have been removed and replaced without noticing. It is fenced after one pause
 * longer than `limitMs`, or after shorter ones without contact (`ShortPauseDetector`), until more than half of the
 * voting members, itself included, confirm that it is still a member. The only voter is never fenced.
 *
 * Pure. Membership messages pass the fence, since they are what lifts it.
 */
export class StallGuard {
  /** Whether eviction is suspended, in which case a pause does not fence the node. */
  isEvictionSuspended: () => boolean = () => false
  readonly #self: UniqueAddress
  readonly #pauseLimitMs: number
  readonly #shortPauses: ShortPauseDetector | undefined
  /** Peers that have asked for confirmation since this node was fenced: they were paused too. */
  readonly #peersAlsoPaused = new Set<string>()
  #ticksFenced = 0
  #lastCheckAt: number
  #confirmationRound = 0
  #confirmedBy: Set<string> | undefined
  #isOnlyVoter = false
  #pauseCount = 0

  /** `limitMs` must exceed the tick interval, and be less than the time needed to remove a node. */
  constructor(self: UniqueAddress, limitMs: number, now: number, shortPauses?: ShortPauseDetector) {
    this.#self = self
    this.#shortPauses = shortPauses
    this.#pauseLimitMs = limitMs
    this.#lastCheckAt = now
  }

  /** How many times a pause has fenced the node. */
  get pauseCount(): number {
    return this.#pauseCount
  }

  /** Updates whether this node is the only voter. `now` is in monotonic milliseconds. */
  onMembersChanged(gossip: Gossip, now: number): void {
    const own = gossip.members.get(nodeKey(this.#self))
    const isAlone =
      own !== undefined &&
      isVoting(own) &&
      !membersOf(gossip).some((each) => isVoting(each) && !sameNode(each.node, this.#self))
    // This node has just admitted the other voters, so earlier pauses are harmless.
    if (this.#isOnlyVoter && !isAlone) this.#lastCheckAt = now
    this.#isOnlyVoter = isAlone
  }

  /**
   * Detects a pause since the last call, and returns whether the node is fenced. Call it before guarded work and on
   * every tick, with monotonic milliseconds.
   */
  isFenced(now: number): boolean {
    const pausedMs = now - this.#lastCheckAt
    this.#lastCheckAt = now
    const isOutOfContact = this.#shortPauses?.isOutOfContact(now) === true
    if ((pausedMs > this.#pauseLimitMs || isOutOfContact) && !this.#isOnlyVoter) {
      this.#shortPauses?.reset()
      if (this.isEvictionSuspended()) return this.#confirmedBy !== undefined
      this.#peersAlsoPaused.clear()
      this.#ticksFenced = 0
      this.#pauseCount++
      // Replies to earlier requests may predate this pause.
      this.#confirmationRound++
      this.#confirmedBy = new Set()
    }
    return this.#confirmedBy !== undefined
  }

  /** Records a heartbeat tick. Returns for how many ticks the node has been fenced, 0 if it is not. */
  tick(now: number): number {
    const isFenced = this.isFenced(now)
    this.#shortPauses?.onTick(now)
    return isFenced ? ++this.#ticksFenced : 0
  }

  /**
   * Whether this node, while fenced itself, may confirm the membership of `peer`. Nodes that were paused
   * together would otherwise wait for each other permanently.
   *
   * Its view is stale only if a voter that kept running has downed it. That is ruled out once every voter
   * has been heard from. With `majorityDecides`, a minority cannot down a majority, so silent voters only
   * get a short time to report a manual downing.
   */
  mayConfirm(peer: UniqueAddress, gossip: Gossip, majorityDecides: boolean): boolean {
    this.#peersAlsoPaused.add(nodeKey(peer))
    const silent = this.pendingConfirmations({ gossip }).to.filter(
      (node) => !this.#peersAlsoPaused.has(nodeKey(node)),
    )
    if (silent.length === 0) return true
    const voters = membersOf(gossip).filter(isVoting).length
    return majorityDecides && this.#ticksFenced > OBJECTION_TICKS && 2 * silent.length < voters
  }

  /** Returns the round number and, while fenced, the voters that have not confirmed. */
  pendingConfirmations({ gossip }: { readonly gossip: Gossip }): {
    readonly round: number
    readonly to: readonly UniqueAddress[]
  } {
    const confirmedBy = this.#confirmedBy
    if (confirmedBy === undefined) return { round: this.#confirmationRound, to: [] }
    const to = membersOf(gossip)
      .filter((member) => isVoting(member) && !sameNode(member.node, this.#self))
      .map(({ node }) => node)
      .filter((node) => !confirmedBy.has(nodeKey(node)))
    return { round: this.#confirmationRound, to }
  }

  /** Records a peer's confirmation, unless its round is stale. */
  onConfirmation(by: UniqueAddress, round: number): void {
    if (round === this.#confirmationRound) this.#confirmedBy?.add(nodeKey(by))
  }

  /** Lifts the fence if a majority has confirmed. Returns whether it did. */
  unfenceIfConfirmed(gossip: Gossip): boolean {
    const confirmedBy = this.#confirmedBy
    if (confirmedBy === undefined) return false
    let [voters, confirmed] = [0, 0]
    for (const member of membersOf(gossip)) {
      if (!isVoting(member)) continue
      voters++
      const key = nodeKey(member.node)
      if (sameNode(member.node, this.#self) || confirmedBy.has(key)) confirmed++
    }
    if (2 * confirmed <= voters) return false
    this.#confirmedBy = undefined
    return true
  }
}

/** Heartbeat ticks for which a silent voter is awaited. */
const OBJECTION_TICKS = 2
