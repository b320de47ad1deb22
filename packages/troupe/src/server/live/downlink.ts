import { CONFIRM_LENGTH, frameOf } from '../../client/live-protocol.ts'

export interface Outlet {
  now(): number
  write(frame: string): void
  isFull(): boolean
  /** Reports a change in the total length of the events that wait to be sent. */
  hold(bytes: number): void
}

interface Waiting {
  readonly frame: string
  offset: number
  readonly resolve: () => void
}

/**
 * Schedules the frames for one client.
 *
 * Replies are sent immediately. Subscription events wait while the socket is backed up, or while the client's
 * acknowledgments are about a second behind. Waiting keeps kernel and proxy buffers short, so that watches can skip
 * stale results and replies can overtake events. Large frames are split, so that a slow link does not look dead.
 */
export class Downlink {
  readonly #outlet: Outlet
  /**
   * The events that `resume` sends round-robin, by subscription `ref`. Each turn sends one small event, or one part of
   * a large event.
   */
  readonly #ready = new Map<number, Waiting>()
  /**
   * The waiting multipart events, oldest first. Only the oldest is also in `#ready`, so that large events do not slow
   * each other.
   */
  readonly #large = new Map<number, Waiting>()
  #unconfirmed = 0
  /** The characters that the client acknowledged in the current and the previous second. */
  #recent: [current: number, previous: number] = [0, 0]
  #second = 0

  constructor(outlet: Outlet) {
    this.#outlet = outlet
  }

  get isFull(): boolean {
    if (this.#outlet.isFull()) return true
    if (this.#unconfirmed < WINDOW_MIN) return false
    return this.#unconfirmed >= WINDOW_MIN + Math.max(...this.#recentLengths())
  }

  send(frame: string): void {
    this.#unconfirmed += frame.length
    this.#outlet.write(frame)
  }

  reply(ref: number, frame: string): void {
    for (let offset = 0; offset < frame.length;) offset = this.#sendPart(ref, frame, offset)
  }

  /**
   * Writes an event of subscription `ref` when there is room. Await the result before passing that subscription's next
   * event.
   */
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

  confirmed(length: number): void {
    const known = Math.min(length, this.#unconfirmed)
    this.#unconfirmed -= known
    this.#recentLengths()[0] += known
    this.resume()
  }

  resume(): void {
    for (const [ref, waiting] of this.#ready) {
      if (this.isFull) return
      waiting.offset = this.#sendPart(ref, waiting.frame, waiting.offset)
      if (waiting.offset === waiting.frame.length) this.remove(ref)
      else if (this.#ready.delete(ref)) this.#ready.set(ref, waiting)
    }
  }

  #isLarge(frame: string): boolean {
    return frame.length > PART_LENGTH
  }

  #sendPart(ref: number, frame: string, offset: number): number {
    if (!this.#isLarge(frame)) {
      this.send(frame)
      return frame.length
    }
    let end = Math.min(offset + PART_LENGTH, frame.length)
    // Do not split a surrogate pair: halves have no UTF-8 encoding.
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

/**
 * The characters per part of a split frame. Even at three bytes per character, a part crosses a 12 kB/s link within the
 * client's heartbeat interval.
 */
const PART_LENGTH = 16 * 1024
/**
 * The minimum send window, in characters. It must exceed `CONFIRM_LENGTH`, because a client acknowledges only after
 * receiving that much.
 */
const WINDOW_MIN = 2 * CONFIRM_LENGTH
