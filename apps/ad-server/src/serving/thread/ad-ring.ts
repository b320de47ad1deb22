import { shared } from '../table/shared-memory.ts'

export type Book = (cell: number, creative: number, site: number, micros: number) => void

/**
 * A lock-free ring buffer that carries served ads from the serving thread to the main thread. An ad is added before its
 * response is written, so a thread crash loses no charge.
 *
 * A decision is the choice of ads for one request. The serving thread increments the counter `STEP` before and after
 * each decision, so `STEP` is odd during a decision. If the main thread changes shared state and then reads an even
 * `STEP`, no decision still uses the old state.
 */
export class AdRing {
  readonly memory: Int32Array
  readonly #capacity: number
  /**
   * The value of `STEP` when the last `drain` began. The ads of all decisions that had finished by then have been read.
   */
  #bookedStep = 0
  readonly #waiting: { readonly step: number; readonly action: () => void }[] = []

  /** Takes existing shared memory, or a capacity that is a power of two. */
  constructor(memory: Int32Array | number = CAPACITY) {
    this.memory = typeof memory === 'number' ? shared(Int32Array, HEADER + 4 * memory) : memory
    this.#capacity = (this.memory.length - HEADER) / 4
  }

  get step(): number {
    return Atomics.load(this.memory, STEP)
  }

  /** Advances `STEP` to the next odd value, even if a terminated thread left it odd. */
  beginDecision(): void {
    Atomics.store(this.memory, STEP, (this.step + 1) | 1)
  }

  /** Makes `STEP` even. The main thread also calls this after the serving thread exits. */
  endDecision(): void {
    if (this.step & 1) Atomics.add(this.memory, STEP, 1)
  }

  hasRoom(ads: number): boolean {
    const { memory } = this
    return (
      ((Atomics.load(memory, WRITTEN) - Atomics.load(memory, READ)) | 0) + ads <= this.#capacity
    )
  }

  readonly push: Book = (cell, creative, site, micros) => {
    const { memory } = this
    const at = this.#offsetOf(memory[WRITTEN] as number)
    memory[at] = cell
    memory[at + 1] = creative
    memory[at + 2] = site
    memory[at + 3] = micros
    Atomics.add(memory, WRITTEN, 1)
  }

  /** Books the ads, and then runs the actions that waited for them. Call it on the main thread. */
  drain(book: Book): void {
    const { memory, step } = this
    const written = Atomics.load(memory, WRITTEN)
    const field = (at: number): number => memory[at] as number
    while (field(READ) !== written) {
      const at = this.#offsetOf(field(READ))
      book(field(at), field(at + 1), field(at + 2), field(at + 3))
      Atomics.add(memory, READ, 1)
    }
    this.#bookedStep = step
    while (this.#waiting[0] && this.#isBooked(this.#waiting[0].step))
      this.#waiting.shift()?.action()
  }

  /** Calls `action`, possibly at once, when all ad decisions in progress have finished and been drained. */
  afterDecisions(action: () => void): void {
    const step = (this.step + 1) & ~1
    if (this.#isBooked(step)) action()
    else this.#waiting.push({ step, action })
  }

  /**
   * Returns whether `drain` has read all ads that were added before `STEP` reached `step`. The comparison uses a
   * subtraction, because the counter wraps.
   */
  #isBooked(step: number): boolean {
    return ((this.#bookedStep - step) | 0) >= 0
  }

  #offsetOf(position: number): number {
    return HEADER + 4 * (position & (this.#capacity - 1))
  }
}

const [STEP, WRITTEN, READ, HEADER] = [0, 1, 2, 4]
/** The ring's default capacity in ads: three seconds at 87,000 ads per second. */
const CAPACITY = 262_144
