import type { ActorSystem, TimerTask } from '@troupe/actor'
import { timerTask } from '@troupe/actor/spi'

/** The link that a `PacedSender` writes to. */
export interface PacedLink<T> {
  hasRoom(): boolean
  send(item: T): void
  /** Called when the last of the items that had to wait has been sent. */
  drained?(): void
}

/**
 * Sends items in order, no faster than a link accepts them. A shard or singleton buffer can be much larger
 * than the link's queue, which drops what does not fit. The caller bounds `size`.
 */
export class PacedSender<T> {
  readonly #system: ActorSystem
  readonly #link: PacedLink<T>
  readonly #timer: TimerTask
  #items: T[] = []
  #delayMs = 1

  constructor(system: ActorSystem, link: PacedLink<T>) {
    this.#system = system
    this.#link = link
    this.#timer = timerTask(() => this.#retry())
  }

  /** The number of waiting items. */
  get size(): number {
    return this.#items.length
  }

  send(item: T): void {
    if (this.size === 0 && this.#link.hasRoom()) this.#link.send(item)
    else if (this.#items.push(item) === 1) this.#system.platform.timers.start(this.#timer, 1)
  }

  /** Removes and returns the waiting items. */
  takeAll(): T[] {
    this.#system.platform.timers.cancel(this.#timer)
    return this.#items.splice(0)
  }

  #retry(): void {
    let sent = 0
    while (sent < this.size && this.#link.hasRoom()) this.#link.send(this.#items[sent++] as T)
    if (sent > 0) this.#items = this.#items.slice(sent)
    this.#delayMs = sent > 0 ? 1 : Math.min(2 * this.#delayMs, DELAY_MAX_MS)
    if (this.size > 0) this.#system.platform.timers.start(this.#timer, this.#delayMs)
    else this.#link.drained?.()
  }
}

const DELAY_MAX_MS = 50
