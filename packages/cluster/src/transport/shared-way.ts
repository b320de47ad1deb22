/**
 * Counts the bytes in flight in one direction of a link between threads, in shared memory. The counters wrap around;
 * only their difference matters.
 */
export class SharedWay {
  readonly #flow: Int32Array

  constructor(memory: SharedArrayBuffer, at: number) {
    this.#flow = new Int32Array(memory, at, COUNTS)
  }

  /** Allocates the counters for both directions of a link. */
  static newFlow(): SharedArrayBuffer {
    return new SharedArrayBuffer(2 * WAY_BYTES)
  }

  static bothOf(flow: SharedArrayBuffer): readonly [there: SharedWay, back: SharedWay] {
    return [new SharedWay(flow, 0), new SharedWay(flow, WAY_BYTES)]
  }

  sent(bytes: number): void {
    Atomics.add(this.#flow, SENT, bytes)
  }

  /**
   * The bytes not yet received, or 0 up to `LITTLE_BYTES`. Above that, it requests a drain notice before reading the
   * count again, so that no notice is missed.
   */
  get waiting(): number {
    if (this.#underway <= LITTLE_BYTES) return 0
    Atomics.store(this.#flow, IS_AWAITED, 1)
    return this.#underway
  }

  /** Records received bytes. Returns true if the sender needs a drain notice. */
  took(bytes: number): boolean {
    Atomics.add(this.#flow, TAKEN, bytes)
    if (this.#underway > ROOM_BYTES) return false
    return Atomics.exchange(this.#flow, IS_AWAITED, 0) === 1
  }

  get #underway(): number {
    return (Atomics.load(this.#flow, SENT) - Atomics.load(this.#flow, TAKEN)) | 0
  }
}

const [SENT, TAKEN, IS_AWAITED] = [0, 1, 2]
const COUNTS = 3
const WAY_BYTES = COUNTS * Int32Array.BYTES_PER_ELEMENT
const LITTLE_BYTES = 16 * 1_024
/** A waiting sender is woken with this many bytes still in flight, so that the receiver never runs idle. */
const ROOM_BYTES = 256 * 1_024
