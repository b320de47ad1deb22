import { type ActorCell, type Gate, isUserMessage, type RuntimeEntry } from '@troupe/actor/spi'

/** Decides whether this node is fenced. */
export interface FenceGuard {
  /** Called before remote messages are handled. `now` is in monotonic milliseconds. */
  isFenced(now: number): boolean
}

/**
 * Holds back messages from other nodes after a long process pause, until this node knows that it is still a member.
 * This covers both arriving messages and those already in mailboxes. They are later delivered in order; any overflow is
 * dropped.
 */
export class Fence implements Gate {
  readonly #max: number
  readonly #now: () => number
  readonly #drop: (message: unknown, cell: ActorCell) => void
  #guard: FenceGuard | undefined
  #isClosed = false
  #isOver = false
  #held: { readonly handOver: () => void; readonly drop: () => void }[] = []
  #kept: { readonly message: RuntimeEntry; readonly cell: ActorCell }[] = []
  /** The clock is read again when the dispatcher leaves this round, or after `#looksIn` messages. */
  #round = -1
  #looksIn = 0
  #stride = 1
  #lookedAt = 0

  /** `max` limits the messages held from links. `drop` receives the held mailbox messages at shutdown. */
  constructor(max: number, now: () => number, drop: (message: unknown, cell: ActorCell) => void) {
    this.#max = max
    this.#now = now
    this.#drop = drop
  }

  guard(guard: FenceGuard): void {
    this.#guard = guard
  }

  /** Consults the guard once for all messages of an arriving frame. */
  turn(): void {
    this.#look(this.#now())
  }

  #look(now: number): void {
    if (this.#guard !== undefined) this.#isClosed = this.#guard.isFenced(now)
  }

  /**
   * Whether a mailbox's next message must wait. Call it before each message.
   *
   * Reading the clock costs more than handling a short message. So it is read at the start of each dispatcher round,
   * before which the process may have slept, and then every few messages while those are fast. After a process pause
   * within a round, up to 15 messages may still pass.
   */
  isClosedIn({ runCount }: ActorCell['dispatcher']): boolean {
    if (runCount !== this.#round || --this.#looksIn <= 0) {
      this.#round = runCount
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

  withholds(message: RuntimeEntry, cell: ActorCell): boolean {
    if (!this.isClosedIn(cell.dispatcher)) return false
    if (this.#isOver) this.#lose(message, cell)
    else this.#kept.push({ message, cell })
    return true
  }

  /** Lifts the fence and delivers the held messages. */
  open(): void {
    this.#isClosed = false
    // Messages from mailboxes arrived before those held from links.
    for (const { message, cell } of this.#kept.splice(0).reverse()) cell.giveBack(message)
    for (const { handOver } of this.#held.splice(0)) handOver()
  }

  /** Drops all held messages at shutdown. */
  discard(): void {
    this.#isOver = true
    for (const { message, cell } of this.#kept.splice(0)) this.#lose(message, cell)
    for (const { drop } of this.#held.splice(0)) drop()
  }

  /** Reports a lost message. Death notices are skipped, because they do not matter at shutdown. */
  #lose(message: RuntimeEntry, cell: ActorCell): void {
    if (isUserMessage(message)) this.#drop(message.value, cell)
  }
}

/** The most messages between two clock reads. */
const STRIDE_MAX = 16
/** If more milliseconds than this pass between clock reads, messages are slow enough to read the clock for each. */
const SHORT_MS = 0.01
