import { LinkedList, type ListNode } from '../../linked-list.ts'

/**
 * Bounds a node's concurrent work, such as reminders and sends, fairly across entity types. Pure. A freed permit goes
 * to the waiting type that holds the fewest permits. A type without permits gets one even above the limit, so that
 * hanging work of other types cannot block it.
 */
export class WorkLimit {
  running = 0
  readonly #limit: number
  readonly #types = new Map<string, Share>()
  /** Each waiter's place in the queue of its type. */
  readonly #nodes = new Map<() => void, ListNode<() => void>>()

  constructor(limit: number) {
    this.#limit = limit
  }

  get waiting(): number {
    return this.#nodes.size
  }

  /** After a true result, call `release`. */
  tryAcquire(type: string): boolean {
    const share = this.#shareOf(type)
    if (share.waiters.size > 0 || !this.#hasRoom(share)) return false
    share.running++
    this.running++
    return true
  }

  /**
   * Queues for a permit after `tryAcquire` has failed. Calls `grant` once the caller holds the permit. With
   * `goesFirst`, the caller overtakes others of its type.
   */
  wait(type: string, grant: () => void, goesFirst = false): void {
    const { waiters } = this.#shareOf(type)
    this.#nodes.set(grant, goesFirst ? waiters.unshift(grant) : waiters.push(grant))
  }

  cancel(type: string, grant: () => void): void {
    const node = this.#nodes.get(grant)
    if (node !== undefined) this.#shareOf(type).waiters.remove(node)
    this.#nodes.delete(grant)
  }

  waitingOf(type: string): number {
    return this.#shareOf(type).waiters.size
  }

  release(type: string): void {
    this.#shareOf(type).running--
    this.running--
    for (let share = this.#next(); share !== undefined; share = this.#next()) {
      const grant = share.waiters.shift() as () => void
      this.#nodes.delete(grant)
      share.running++
      this.running++
      grant()
    }
  }

  #next(): Share | undefined {
    if (this.waiting === 0) return undefined
    let next: Share | undefined
    for (const share of this.#types.values()) {
      if (share.waiters.size > 0 && share.running < (next?.running ?? Infinity)) next = share
    }
    return next !== undefined && this.#hasRoom(next) ? next : undefined
  }

  #hasRoom(share: Share): boolean {
    return this.running < this.#limit || share.running === 0
  }

  #shareOf(type: string): Share {
    let share = this.#types.get(type)
    if (share === undefined)
      this.#types.set(type, (share = { running: 0, waiters: new LinkedList() }))
    return share
  }
}

interface Share {
  running: number
  readonly waiters: LinkedList<() => void>
}
