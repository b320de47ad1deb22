import { nodeOfKey } from '@troupe/cluster/spi'
import type { Fact } from '../wire/facts.ts'

/**
 * The departed members that may still hand over their last writes through the store.
 *
 * While there is one, this node refuses to forget a deletion or a replica's id, as if that member were only
 * unreachable. Merging its handover is then as safe as the end of a short partition.
 */
export class AwaitedHandovers {
  /** When each member departed, by node key. */
  readonly #departedAt = new Map<string, number>()

  get isEmpty(): boolean {
    return this.#departedAt.size === 0
  }

  has(node: string): boolean {
    return this.#departedAt.has(node)
  }

  add(node: string, departedAt: number): void {
    this.#departedAt.set(node, Math.min(departedAt, this.#departedAt.get(node) ?? Infinity))
  }

  /**
   * Lists the members that departed before `time`, or whose address a member now has, which shows that they have
   * exited. Remove them only after a later read of the store has found nothing of theirs.
   */
  overdue(time: number, addresses: readonly string[]): readonly string[] {
    return [...this.#departedAt].flatMap(([node, at]) =>
      at <= time || addresses.includes(nodeOfKey(node).address) ? [node] : [],
    )
  }

  remove(node: string): void {
    this.#departedAt.delete(node)
  }

  /** Yields the facts with which a joiner waits too. */
  *facts(): Generator<Fact> {
    for (const [name, at] of this.#departedAt) yield { kind: 'Evicted', name, at }
  }
}
