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
  readonly #heldMax: number
  readonly #now: () => number
  readonly #drop: (message: unknown, cell: ActorCell) => void
  #guard: FenceGuard | undefined
  #isClosed = false
  #isShutDown = false
  #heldFromLinks: { readonly handOver: () => void; readonly drop: () => void }[] = []
  #heldFromMailboxes: { readonly message: RuntimeEntry; readonly cell: ActorCell }[] = []
  /** The clock is read again when the dispatcher leaves this round, or after `#messagesUntilClockRead` messages. */
  #lastRunCount = -1
  #messagesUntilClockRead = 0
  #messagesPerClockRead = 1
  #clockReadAt = 0

  /** `max` limits the messages held from links. `drop` receives the held mailbox messages at shutdown. */
  constructor(max: number, now: () => number, drop: (message: unknown, cell: ActorCell) => void) {
    this.#heldMax = max
    this.#now = now
    this.#drop = drop
  }

  setGuard(guard: FenceGuard): void {
    this.#guard = guard
  }

  /** Consults the guard once for all messages of an arriving frame. */
  onFrameArrived(): void {
    this.#updateIsClosed(this.#now())
  }

  #updateIsClosed(now: number): void {
    if (this.#guard !== undefined) this.#isClosed = this.#guard.isFenced(now)
  }

  /**
   * Whether a mailbox's next message must wait. Call it before each message.
   *
   * Reading the clock costs more than handling a short message. So it is read at the start of each dispatcher round,
   * before which the process may have slept, and then every few messages while those are fast. After a process pause
   * within a round, up to 15 messages may still pass.
   */
  isClosedForNextMessage({ runCount }: ActorCell['dispatcher']): boolean {
    if (runCount !== this.#lastRunCount || --this.#messagesUntilClockRead <= 0) {
      this.#lastRunCount = runCount
      const now = this.#now()
      const isSlow = now - this.#clockReadAt > SHORT_MS
      this.#clockReadAt = now
      this.#messagesPerClockRead = isSlow ? 1 : Math.min(2 * this.#messagesPerClockRead, STRIDE_MAX)
      this.#messagesUntilClockRead = this.#messagesPerClockRead
      this.#updateIsClosed(now)
    }
    return this.#isClosed
  }

  /** When `isClosedForNextMessage` last read the clock. */
  get clockReadAt(): number {
    return this.#clockReadAt
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Keeps a message until the fence opens; `drop` is called instead when there are too many. */
  hold(handOver: () => void, drop: () => void): void {
    if (this.#heldFromLinks.length >= this.#heldMax) drop()
    else this.#heldFromLinks.push({ handOver, drop })
  }

  withholds(message: RuntimeEntry, cell: ActorCell): boolean {
    if (!this.isClosedForNextMessage(cell.dispatcher)) return false
    if (this.#isShutDown) this.#dropIfUserMessage(message, cell)
    else this.#heldFromMailboxes.push({ message, cell })
    return true
  }

  /** Lifts the fence and delivers the held messages. */
  open(): void {
    this.#isClosed = false
    // Messages from mailboxes arrived before those held from links.
    for (const { message, cell } of this.#heldFromMailboxes.splice(0).reverse())
      cell.requeueWithheld(message)
    for (const { handOver } of this.#heldFromLinks.splice(0)) handOver()
  }

  /** Drops all held messages at shutdown. */
  dropHeldMessages(): void {
    this.#isShutDown = true
    for (const { message, cell } of this.#heldFromMailboxes.splice(0))
      this.#dropIfUserMessage(message, cell)
    for (const { drop } of this.#heldFromLinks.splice(0)) drop()
  }

  /** Reports a lost message. Death notices are skipped, because they do not matter at shutdown. */
  #dropIfUserMessage(message: RuntimeEntry, cell: ActorCell): void {
    if (isUserMessage(message)) this.#drop(message.value, cell)
  }
}

/** The most messages between two clock reads. */
const STRIDE_MAX = 16
/** If more milliseconds than this pass between clock reads, messages are slow enough to read the clock for each. */
const SHORT_MS = 0.01
