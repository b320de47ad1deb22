/**
 * One direction of a link between two threads, in memory that both have: how much is under way.
 * Counts wrap around; only their difference matters.
 */
export class SharedWay {
  readonly #flow: Int32Array

  constructor(memory: SharedArrayBuffer, at: number) {
    this.#flow = new Int32Array(memory, at, COUNTS)
  }

  /** Memory for both directions of one link. */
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
   * What the other end has not taken yet. A little counts as nothing; who sees more is told when there is
   * room: it has said so before it looks for the last time.
   */
  get waiting(): number {
    if (this.#underway <= LITTLE_BYTES) return 0
    Atomics.store(this.#flow, IS_AWAITED, 1)
    return this.#underway
  }

  /** True when the sender is to be told that there is room. */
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
/** Who waits for room is told when so much is still under way, so that there is always something to do. */
const ROOM_BYTES = 256 * 1_024
