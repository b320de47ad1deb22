import type { ActorRef } from 'troupe/actor'

type Auctioneer = ActorRef<{ readonly type: 'TurnStarted' }>

/**
 * Lets two auctioneers of a node work at a time. After a change, every site wants an auction: if all of them asked all
 * campaigns at once, the bids would wait in the campaigns' mailboxes until they time out.
 */
export class AuctionQueue {
  readonly #running = new Set<Auctioneer>()
  readonly #urgent = new Set<Auctioneer>()
  readonly #waiting = new Set<Auctioneer>()

  /** The auctioneers that work or wait. */
  get size(): number {
    return this.#running.size + this.#waiting.size
  }

  /** The auctioneer gets `TurnStarted` when it may work, and must then call `leave`. Urgent ones go first. */
  join(auctioneer: Auctioneer, isUrgent: boolean): void {
    if (this.#running.has(auctioneer)) return
    this.#waiting.add(auctioneer)
    if (isUrgent) this.#urgent.add(auctioneer)
    this.#startNext()
  }

  /** Ends the auctioneer's turn, or its wait. */
  leave(auctioneer: Auctioneer): void {
    for (const set of [this.#running, this.#urgent, this.#waiting]) set.delete(auctioneer)
    this.#startNext()
  }

  #startNext(): void {
    const [next] = this.#urgent.size > 0 ? this.#urgent : this.#waiting
    if (next === undefined || this.#running.size >= RUNNING_MAX) return
    this.#urgent.delete(next)
    this.#waiting.delete(next)
    this.#running.add(next)
    next.tell({ type: 'TurnStarted' })
  }
}

const RUNNING_MAX = 2
