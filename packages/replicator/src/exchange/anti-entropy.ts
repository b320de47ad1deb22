import type { Digest } from '@troupe/crdt'
import { isSameDigest } from '@troupe/crdt/spi'
import type { Environment } from '../environment.ts'
import { NO_CONTENT, type ReplicaTable } from '../table/replica-table.ts'
import type { MessageOf, ReplicatorMessage } from '../wire/protocol.ts'
import { buildDigestReply, DigestComparison, type Difference } from './digest-comparison.ts'
import type { Dissemination } from './dissemination.ts'
import type { MemberView } from './member-view.ts'
import { mirrorDigestCutoff, MirrorRemovals } from './mirror-removals.ts'
import type { TombstoneHorizon } from './tombstone-horizon.ts'

/**
 * Runs anti-entropy: finds the differences between two replicas, and exchanges them.
 *
 * Node A sends its root digest to B. On a mismatch, B locates the differences, sends its version, and requests A's. A
 * new member's initial sync works the same way. Retries or the next round make up for lost messages.
 */
export class AntiEntropy {
  readonly #env: Environment
  readonly #table: ReplicaTable
  readonly #members: MemberView
  readonly #dissemination: Dissemination
  readonly #tombstoneHorizon: TombstoneHorizon
  readonly #comparisons = new Map<string, DigestComparison>()
  readonly #mirrorRemovals = new MirrorRemovals()

  constructor(
    env: Environment,
    table: ReplicaTable,
    members: MemberView,
    dissemination: Dissemination,
    removals: TombstoneHorizon,
  ) {
    this.#env = env
    this.#table = table
    this.#members = members
    this.#dissemination = dissemination
    this.#tombstoneHorizon = removals
  }

  /** Sends the root digest to `node`. `isNew` requests an initial sync. */
  startRound(node: string, isNew: boolean): void {
    this.#post(node, { type: 'Root', digest: this.#rootDigest, isNew })
  }

  get #rootDigest(): Digest {
    this.#advanceCutoffs()
    return this.#table.tree.root
  }

  /** Whether the tombstones of mirrors go early. A member without that feature compares them, and would send them back. */
  get #forgetsEarly(): boolean {
    return this.#table.mirrors.size > 0 && this.#env.allForgetMirrorRemovals()
  }

  #advanceCutoffs(): void {
    const wallMs = this.#env.wallMs()
    const cutoff = this.#tombstoneHorizon.digestCutoff(wallMs)
    const early = this.#forgetsEarly ? mirrorDigestCutoff(wallMs) : cutoff
    this.#table.setDigestCutoff(cutoff, Math.max(cutoff, early))
  }

  #forgetMirrorRemovals(): void {
    if (!this.#forgetsEarly || !this.#members.areAllReachable)
      return this.#mirrorRemovals.interrupt()
    // A tombstone leaves the digest before it is dropped.
    this.#advanceCutoffs()
    const now = this.#env.now()
    this.#mirrorRemovals.tick(this.#table.mirrors, now, this.#env.wallMs(), (ageMs) =>
      this.#dissemination.peerLags(now).every(({ oldestMs }) => oldestMs < ageMs),
    )
  }

  /** Resends the outstanding digest requests, and drops the old tombstones of mirrors. */
  tick(): void {
    this.#forgetMirrorRemovals()
    for (const [node, comparison] of this.#comparisons) {
      const look = comparison.currentRequest()
      if (look !== undefined) this.#post(node, look)
    }
  }

  nodeRemoved(node: string): void {
    this.#comparisons.delete(node)
  }

  digestRequestReceived(node: string, look: MessageOf<'Look'>): void {
    this.#post(node, buildDigestReply(look, this.#table, this.#env.settings.messageBytesMax))
  }

  dataRequestReceived(node: string, { of, ids }: MessageOf<'Wanted'>): void {
    this.#queueRepair(node, { of, ids: wordsToDigests(ids) })
  }

  rootReceived(node: string, digest: Digest): void {
    const peer = this.#dissemination.peer(node)
    if (peer === undefined || peer.isSyncing || this.#comparisons.has(node)) return
    if (isSameDigest(this.#rootDigest, digest)) this.#endFirstComparison(node)
    else if (peer.awaitsFirstComparison && isSameDigest(digest, NO_CONTENT)) {
      peer.queueAllKeys(this.#table.allNames, (name) => this.#table.find(name)?.changes)
      this.#initialDataQueued(node)
    } else {
      const comparison = new DigestComparison(this.#table, this.#env.settings.messageBytesMax)
      this.#comparisons.set(node, comparison)
      this.#sendNextRequest(node, comparison)
    }
  }

  digestReplyReceived(node: string, answer: MessageOf<'Parts' | 'Items'>): void {
    const comparison = this.#comparisons.get(node)
    const differences = comparison?.replyReceived(answer)
    if (comparison === undefined || differences === undefined) return
    for (const { of, ids } of differences) {
      this.#queueRepair(node, { of, ids })
      this.#post(node, {
        type: 'Wanted',
        of,
        ids: ids.flatMap(({ high, low }) => [high, low]),
      })
    }
    this.#sendNextRequest(node, comparison)
  }

  #sendNextRequest(node: string, comparison: DigestComparison): void {
    const look = comparison.nextRequest()
    if (look !== undefined) this.#post(node, look)
    else {
      this.#comparisons.delete(node)
      this.#endFirstComparison(node)
    }
  }

  #endFirstComparison(node: string): void {
    if (this.#dissemination.peer(node)?.awaitsFirstComparison !== true) return
    this.#dissemination.queueTombstones(node)
    this.#initialDataQueued(node)
  }

  /** Records that everything `node` lacks has been queued. */
  #initialDataQueued(node: string): void {
    this.#dissemination.peer(node)?.comparisonFinished()
    this.#env.requestFlush()
  }

  #queueRepair(node: string, difference: Difference): void {
    this.#env.counters.repairs += Math.max(1, difference.ids.length)
    this.#dissemination.queueRepair(node, difference)
    this.#env.requestFlush()
  }

  #post(node: string, message: ReplicatorMessage): void {
    const to = this.#members.addressOf(node)
    if (to !== undefined) this.#env.post(to, message)
  }
}

function wordsToDigests(words: readonly number[]): readonly Digest[] {
  const ids: Digest[] = []
  for (let i = 0; i + 1 < words.length; i += 2) {
    ids.push({ high: words[i] ?? 0, low: words[i + 1] ?? 0 })
  }
  return ids
}
