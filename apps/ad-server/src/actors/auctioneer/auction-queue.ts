import type { ActorRef } from 'troupe'

type Auctioneer = ActorRef<{ readonly type: 'TurnStarted' }>

/**
 * Limits a node to two active auctioneers. One campaign change can trigger an auction on every site, and bid requests
 * would time out if all those auctions ran at once.
 */
export class AuctionQueue {
  readonly #running = new Set<Auctioneer>()
  readonly #urgent = new Set<Auctioneer>()
  readonly #waiting = new Set<Auctioneer>()

  get size(): number {
    return this.#running.size + this.#waiting.size
  }

  /**
   * Queues an auctioneer, urgent ones first. The auctioneer receives `TurnStarted` when it may run, and must call
   * `leave` when done.
   */
  join(auctioneer: Auctioneer, isUrgent: boolean): void {
    if (this.#running.has(auctioneer)) return
    this.#waiting.add(auctioneer)
    if (isUrgent) this.#urgent.add(auctioneer)
    this.#startNext()
  }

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
