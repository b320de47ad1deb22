import type { TimerService, TimerTask } from '@troupe/actor'
import { timerTask } from '@troupe/actor/spi'
import { nodeKey, type UniqueAddress } from '../node-address.ts'

/**
 * Incarnations with which nothing is exchanged any more, for good, the newest ten thousand of them.
 * Whoever was put here for a reason that is harmful is told so when it knocks; whoever has left in
 * good order is not, for it would take it as an order to stop.
 */
export class Quarantine {
  readonly #nodes = new Map<string, boolean>()

  /** False when it was there before: nothing lifts a quarantine or changes its kind. */
  add(node: UniqueAddress, isHarmful: boolean): boolean {
    const key = nodeKey(node)
    if (this.#nodes.has(key)) return false
    this.#nodes.set(key, isHarmful)
    if (this.#nodes.size > QUARANTINED_MAX) {
      for (const oldest of this.#nodes.keys()) {
        this.#nodes.delete(oldest)
        break
      }
    }
    return true
  }

  has(node: UniqueAddress): boolean {
    return this.#nodes.size > 0 && this.#nodes.has(nodeKey(node))
  }

  isHarmful(node: UniqueAddress): boolean {
    return this.#nodes.get(nodeKey(node)) === true
  }
}

const QUARANTINED_MAX = 10_000

/** Incarnations that have left in good order, and whose last messages are still taken in for a while. */
export class LastWords {
  readonly #timers: TimerService
  readonly #timeIsUp: (node: UniqueAddress) => void
  readonly #ends = new Map<string, TimerTask>()

  constructor(timers: TimerService, timeIsUp: (node: UniqueAddress) => void) {
    this.#timers = timers
    this.#timeIsUp = timeIsUp
  }

  /** Listens to `node` for a few more seconds, unless that has begun before. */
  await(node: UniqueAddress): void {
    if (this.isAwaited(node)) return
    const end = timerTask(() => {
      this.end(node)
      this.#timeIsUp(node)
    })
    this.#ends.set(nodeKey(node), end)
    this.#timers.start(end, LAST_WORDS_MS)
  }

  isAwaited(node: UniqueAddress): boolean {
    return this.#ends.has(nodeKey(node))
  }

  end(node: UniqueAddress): void {
    const end = this.#ends.get(nodeKey(node))
    if (end === undefined) return
    this.#timers.cancel(end)
    this.#ends.delete(nodeKey(node))
  }

  endAll(): void {
    for (const end of this.#ends.values()) this.#timers.cancel(end)
    this.#ends.clear()
  }
}

const LAST_WORDS_MS = 5_000
