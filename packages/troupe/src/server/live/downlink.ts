import { CONFIRM_LENGTH, frameOf } from '../../client/live-protocol.ts'

/** The connection of a downlink. */
export interface Outlet {
  now(): number
  write(frame: string): void
  /** Too much of what was written has not left the process. */
  isFull(): boolean
  /** Counts the memory of an event that waits, or with a negative number, no longer does. */
  hold(bytes: number): void
}

interface Waiting {
  readonly frame: string
  /** How much of the frame has been written. */
  offset: number
  readonly resolve: () => void
}

/**
 * Decides when the frames for one client are written.
 *
 * Replies go at once. Events of subscriptions wait while the client has not confirmed about a second of the link's
 * traffic, so the buffers of the kernel and of proxies stay short: a watch skips results, and a reply overtakes them.
 * Large frames go in parts, so that a client on a slow link sees that it is alive.
 */
export class Downlink {
  /** The client confirms what it has received, and joins parts. Those up to 0.3.0 do not. */
  isConfirmed = false
  readonly #outlet: Outlet
  /** By the ref of the subscription. They take turns, one part each. */
  readonly #ready = new Map<number, Waiting>()
  /** Events of several parts, oldest first. Only the first is in `#ready`, so that it ends soon. */
  readonly #large = new Map<number, Waiting>()
  #unconfirmed = 0
  /** The length that was confirmed in the second `#second`, and in the one before. */
  #recent: [current: number, previous: number] = [0, 0]
  #second = 0

  constructor(outlet: Outlet) {
    this.#outlet = outlet
  }

  /** Whether an event has to wait. */
  get isFull(): boolean {
    if (this.#outlet.isFull()) return true
    if (!this.isConfirmed || this.#unconfirmed < WINDOW_MIN) return false
    return this.#unconfirmed >= WINDOW_MIN + Math.max(...this.#recentLengths())
  }

  /** Writes a short frame. */
  send(frame: string): void {
    this.#unconfirmed += frame.length
    this.#outlet.write(frame)
  }

  /** Writes the frame that ends the request `ref`. */
  reply(ref: number, frame: string): void {
    for (let offset = 0; offset < frame.length;) offset = this.#sendPart(ref, frame, offset)
  }

  /** Writes an event of the subscription `ref` when there is room. Until then it must not pass another one. */
  event(ref: number, frame: string): Promise<void> | void {
    const isLarge = this.#isLarge(frame)
    if (!isLarge && this.#ready.size === 0 && !this.isFull) return this.send(frame)
    return new Promise((resolve) => {
      const waiting = { frame, offset: 0, resolve }
      if (isLarge) this.#large.set(ref, waiting)
      if (!isLarge || this.#large.size === 1) this.#ready.set(ref, waiting)
      this.#outlet.hold(frame.length)
      this.resume()
    })
  }

  /** Drops what is left of the waiting event of a subscription. */
  remove(ref: number): void {
    const waiting = this.#ready.get(ref) ?? this.#large.get(ref)
    if (waiting === undefined) return
    this.#ready.delete(ref)
    this.#large.delete(ref)
    const [next] = this.#large
    if (next !== undefined) this.#ready.set(...next)
    this.#outlet.hold(-waiting.frame.length)
    waiting.resolve()
  }

  /** The client has received frames of this total length. */
  confirmed(length: number): void {
    const known = Math.min(length, this.#unconfirmed)
    this.#unconfirmed -= known
    this.#recentLengths()[0] += known
    this.resume()
  }

  /** Writes waiting events while there is room. */
  resume(): void {
    for (const [ref, waiting] of this.#ready) {
      if (this.isFull) return
      waiting.offset = this.#sendPart(ref, waiting.frame, waiting.offset)
      if (waiting.offset === waiting.frame.length) this.remove(ref)
      else if (this.#ready.delete(ref)) this.#ready.set(ref, waiting)
    }
  }

  #isLarge(frame: string): boolean {
    return this.isConfirmed && frame.length > PART_LENGTH
  }

  /** Returns the offset of the next part. */
  #sendPart(ref: number, frame: string, offset: number): number {
    if (!this.#isLarge(frame)) {
      this.send(frame)
      return frame.length
    }
    let end = Math.min(offset + PART_LENGTH, frame.length)
    // Half of a surrogate pair has no UTF-8 encoding.
    if ((frame.codePointAt(end - 1) as number) > 0xffff) end++
    this.send(frameOf({ t: 'part', ref, isLast: end === frame.length }, [frame.slice(offset, end)]))
    return end
  }

  #recentLengths(): [number, number] {
    const second = Math.floor(this.#outlet.now() / 1_000)
    if (second !== this.#second)
      this.#recent = [0, second === this.#second + 1 ? this.#recent[0] : 0]
    this.#second = second
    return this.#recent
  }
}

/** A link of 12 kB a second carries it well within the client's heartbeat, also at three bytes a character. */
const PART_LENGTH = 16 * 1024
/** More than a client leaves unconfirmed. */
const WINDOW_MIN = 2 * CONFIRM_LENGTH
