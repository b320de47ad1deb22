import { type ActorCell, type Gate, isTold, type Special } from '@troupe/actor/spi'

/** Tells whether this node may do something for others at the moment. */
export interface FenceGuard {
  /** To be asked at every turn for others. `now`: monotonic, in milliseconds. */
  isFenced(now: number): boolean
}

/**
 * Holds back what other nodes have sent while this node may not work for others, because it stood still
 * for long and does not know yet whether it is still a member: what links bring, and what lay in
 * mailboxes already, when its turn comes. It is handed over in the order in which it came; what does not
 * fit is dropped.
 */
export class Fence implements Gate {
  readonly #max: number
  readonly #now: () => number
  readonly #drop: (message: unknown, cell: ActorCell) => void
  #guard: FenceGuard | undefined
  #isClosed = false
  #isOver = false
  #held: { readonly handOver: () => void; readonly drop: () => void }[] = []
  #kept: { readonly message: Special; readonly cell: ActorCell }[] = []
  /** When the clock is looked at again: with the next round of the dispatcher, or after so many messages. */
  #round = -1
  #looksIn = 0
  #stride = 1
  #lookedAt = 0

  /** `max`: how many messages of links wait. `drop`: what becomes of one from a mailbox when the node ends. */
  constructor(max: number, now: () => number, drop: (message: unknown, cell: ActorCell) => void) {
    this.#max = max
    this.#now = now
    this.#drop = drop
  }

  /** Who decides, from now on. */
  guard(guard: FenceGuard): void {
    this.#guard = guard
  }

  /** A frame has come: looked up once for all messages in it. */
  turn(): void {
    this.#look(this.#now())
  }

  #look(now: number): void {
    if (this.#guard !== undefined) this.#isClosed = this.#guard.isFenced(now)
  }

  /**
   * Whether a message that has lain in a mailbox has to wait, to be asked before each of them.
   *
   * A look at the clock costs more than a short message. So there is one at the start of each round of the
   * dispatcher, before which the process may have slept, and within a round one every few messages as
   * long as those are short. Of a round that a standstill interrupts, up to 15 messages may still pass.
   */
  isClosedIn({ rounds }: ActorCell['dispatcher']): boolean {
    if (rounds !== this.#round || --this.#looksIn <= 0) {
      this.#round = rounds
      const now = this.#now()
      const isSlow = now - this.#lookedAt > SHORT_MS
      this.#lookedAt = now
      this.#stride = isSlow ? 1 : Math.min(2 * this.#stride, STRIDE_MAX)
      this.#looksIn = this.#stride
      this.#look(now)
    }
    return this.#isClosed
  }

  /** When `isClosedIn` last read the clock. */
  get lookedAt(): number {
    return this.#lookedAt
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Keeps a message until the fence opens; `drop` is called instead when there are too many. */
  hold(handOver: () => void, drop: () => void): void {
    if (this.#held.length >= this.#max) drop()
    else this.#held.push({ handOver, drop })
  }

  keeps(message: Special, cell: ActorCell): boolean {
    if (!this.isClosedIn(cell.dispatcher)) return false
    if (this.#isOver) this.#lose(message, cell)
    else this.#kept.push({ message, cell })
    return true
  }

  /** The guard has no doubt any more. */
  open(): void {
    this.#isClosed = false
    // What lay in mailboxes came before all that links have brought since.
    for (const { message, cell } of this.#kept.splice(0).reverse()) cell.giveBack(message)
    for (const { handOver } of this.#held.splice(0)) handOver()
  }

  /** The node ends. */
  discard(): void {
    this.#isOver = true
    for (const { message, cell } of this.#kept.splice(0)) this.#lose(message, cell)
    for (const { drop } of this.#held.splice(0)) drop()
  }

  /** The end of a watched actor is no message: nobody misses it on a node that ends. */
  #lose(message: Special, cell: ActorCell): void {
    if (isTold(message)) this.#drop(message.value, cell)
  }
}

/** How many messages there are between two looks at most. */
const STRIDE_MAX = 16
/** All of them together: what takes longer can afford a look each time. */
const SHORT_MS = 0.01
