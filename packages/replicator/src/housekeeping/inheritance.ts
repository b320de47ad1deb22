import type { UniqueAddress } from '@troupe/cluster'
import { nodeKey } from '@troupe/cluster/spi'
import type { Environment } from '../environment.ts'
import { ageOf, type Fact, nameOf, pagesOf } from './ages.ts'

interface Outbox {
  readonly to: UniqueAddress
  readonly pages: Fact[][]
  /** The message number of `pages[0]`, the only batch in flight. */
  number: number
}

/** Delivers housekeeping facts to other members in ordered batches, and resends each until it is acknowledged. */
export class Inheritance {
  readonly #env: Environment
  readonly #outboxes = new Map<string, Outbox>()
  #numbers = 0

  constructor(env: Environment) {
    this.#env = env
  }

  /** Queues facts for a peer, unless it lacks the `ReplicaAges` feature. */
  send(to: UniqueAddress, facts: Iterable<Fact>): void {
    if (!this.#env.sharesAges(to)) return
    const pages = [...pagesOf(facts, nameOf)]
    const outbox = this.#outboxes.get(nodeKey(to))
    if (outbox === undefined) this.#sendNext({ to, pages, number: 0 })
    else outbox.pages.push(...pages)
  }

  isSendingTo(node: string): boolean {
    return this.#outboxes.has(node)
  }

  acknowledged(node: string, number: number): void {
    const outbox = this.#outboxes.get(node)
    if (outbox?.number !== number) return
    outbox.pages.shift()
    this.#outboxes.delete(node)
    this.#sendNext(outbox)
    this.#env.soon()
  }

  resend(): void {
    for (const outbox of this.#outboxes.values()) this.#post(outbox)
  }

  nodeRemoved(node: string): void {
    this.#outboxes.delete(node)
  }

  #sendNext(outbox: Outbox): void {
    if (outbox.pages.length === 0) return
    outbox.number = ++this.#numbers
    this.#outboxes.set(nodeKey(outbox.to), outbox)
    this.#post(outbox)
  }

  #post({ to, number, pages: [page = []] }: Outbox): void {
    const now = this.#env.now()
    this.#env.post(to, { type: 'Ages', number, ages: page.map((fact) => ageOf(fact, now)) })
  }
}
