import { type Digest, isSameDigest } from '@troupe/crdt'
import type { Environment } from '../environment.ts'
import type { RemovalMemory } from '../housekeeping/removal-memory.ts'
import type { MessageOf, ReplicatorMessage } from '../protocol.ts'
import { NO_CONTENT, type ReplicaTable } from '../replica-table.ts'
import { answerTo, Comparison, type Difference } from './comparison.ts'
import type { Dissemination } from './dissemination.ts'
import type { MemberView } from './member-view.ts'

/**
 * Runs anti-entropy: finds the differences between two replicas, and exchanges them.
 *
 * Node A sends its root digest to B. On a mismatch, B locates the differences, sends its version, and requests A's. A
 * new member's initial sync works the same way. Retries or the next round make up for lost messages.
 */
export class Repair {
  readonly #env: Environment
  readonly #table: ReplicaTable
  readonly #members: MemberView
  readonly #dissemination: Dissemination
  readonly #removals: RemovalMemory
  readonly #comparisons = new Map<string, Comparison>()

  constructor(
    env: Environment,
    table: ReplicaTable,
    members: MemberView,
    dissemination: Dissemination,
    removals: RemovalMemory,
  ) {
    this.#env = env
    this.#table = table
    this.#members = members
    this.#dissemination = dissemination
    this.#removals = removals
  }

  /** Sends the root digest to `node`. `isNew` requests an initial sync. */
  begin(node: string, isNew: boolean): void {
    this.#post(node, { type: 'Root', digest: this.#digest, isNew })
  }

  get #digest(): Digest {
    this.#table.compareRemovalsSince(this.#removals.comparedSince(this.#env.wallMs()))
    return this.#table.tree.root
  }

  /** Resends the outstanding digest requests. */
  tick(): void {
    for (const [node, comparison] of this.#comparisons) {
      const look = comparison.again()
      if (look !== undefined) this.#post(node, look)
    }
  }

  nodeRemoved(node: string): void {
    this.#comparisons.delete(node)
  }

  lookReceived(node: string, look: MessageOf<'Look'>): void {
    this.#post(node, answerTo(look, this.#table, this.#env.settings.messageBytesMax))
  }

  wanted(node: string, { of, ids }: MessageOf<'Wanted'>): void {
    this.#needs(node, { of, ids: idsOf(ids) })
  }

  rootReceived(node: string, digest: Digest): void {
    const peer = this.#dissemination.peer(node)
    if (peer === undefined || peer.isCatchingUp || this.#comparisons.has(node)) return
    if (isSameDigest(this.#digest, digest)) this.#isCompared(node)
    else if (peer.isNew && isSameDigest(digest, NO_CONTENT)) {
      peer.lacksAll(this.#table.allNames, (name) => this.#table.find(name)?.changes)
      this.#wasCompared(node)
    } else {
      const comparison = new Comparison(this.#table, this.#env.settings.messageBytesMax)
      this.#comparisons.set(node, comparison)
      this.#goOn(node, comparison)
    }
  }

  answered(node: string, answer: MessageOf<'Parts' | 'Items'>): void {
    const comparison = this.#comparisons.get(node)
    const differences = comparison?.answered(answer)
    if (comparison === undefined || differences === undefined) return
    for (const { of, ids } of differences) {
      this.#needs(node, { of, ids })
      this.#post(node, {
        type: 'Wanted',
        of,
        ids: ids.flatMap(({ high, low }) => [high, low]),
      })
    }
    this.#goOn(node, comparison)
  }

  #goOn(node: string, comparison: Comparison): void {
    const look = comparison.next()
    if (look !== undefined) this.#post(node, look)
    else {
      this.#comparisons.delete(node)
      this.#isCompared(node)
    }
  }

  #isCompared(node: string): void {
    if (this.#dissemination.peer(node)?.isNew !== true) return
    this.#dissemination.repairRemovals(node)
    this.#wasCompared(node)
  }

  /** Records that everything `node` lacks has been queued. */
  #wasCompared(node: string): void {
    this.#dissemination.peer(node)?.wasCompared()
    this.#env.soon()
  }

  #needs(node: string, difference: Difference): void {
    this.#env.counters.repairs += Math.max(1, difference.ids.length)
    this.#dissemination.repair(node, difference)
    this.#env.soon()
  }

  #post(node: string, message: ReplicatorMessage): void {
    const to = this.#members.addressOf(node)
    if (to !== undefined) this.#env.post(to, message)
  }
}

function idsOf(words: readonly number[]): readonly Digest[] {
  const ids: Digest[] = []
  for (let i = 0; i + 1 < words.length; i += 2) {
    ids.push({ high: words[i] ?? 0, low: words[i + 1] ?? 0 })
  }
  return ids
}
