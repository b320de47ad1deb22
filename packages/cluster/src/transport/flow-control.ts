/**
 * Counts the bytes in flight in one direction of a link between threads, in shared memory. The counters wrap around;
 * only their difference matters.
 */
export class FlowControl {
  readonly #counters: Int32Array

  constructor(memory: SharedArrayBuffer, at: number) {
    this.#counters = new Int32Array(memory, at, COUNTS)
  }

  /** Allocates the counters for both directions of a link. */
  static allocateCounters(): SharedArrayBuffer {
    return new SharedArrayBuffer(2 * DIRECTION_BYTES)
  }

  static forBothDirections(
    flow: SharedArrayBuffer,
  ): readonly [there: FlowControl, back: FlowControl] {
    return [new FlowControl(flow, 0), new FlowControl(flow, DIRECTION_BYTES)]
  }

  onSent(bytes: number): void {
    Atomics.add(this.#counters, SENT, bytes)
  }

  /**
   * The bytes not yet received, or 0 up to `LITTLE_BYTES`. Above that, it requests a drain notice before reading the
   * count again, so that no notice is missed.
   */
  get bufferedBytes(): number {
    if (this.#bytesInFlight <= LITTLE_BYTES) return 0
    Atomics.store(this.#counters, IS_AWAITED, 1)
    return this.#bytesInFlight
  }

  /** Records received bytes. Returns true if the sender needs a drain notice. */
  onReceived(bytes: number): boolean {
    Atomics.add(this.#counters, TAKEN, bytes)
    if (this.#bytesInFlight > ROOM_BYTES) return false
    return Atomics.exchange(this.#counters, IS_AWAITED, 0) === 1
  }

  get #bytesInFlight(): number {
    return (Atomics.load(this.#counters, SENT) - Atomics.load(this.#counters, TAKEN)) | 0
  }
}

const [SENT, TAKEN, IS_AWAITED] = [0, 1, 2]
const COUNTS = 3
const DIRECTION_BYTES = COUNTS * Int32Array.BYTES_PER_ELEMENT
const LITTLE_BYTES = 16 * 1_024
/** A waiting sender is woken with this many bytes still in flight, so that the receiver never runs idle. */
const ROOM_BYTES = 256 * 1_024
