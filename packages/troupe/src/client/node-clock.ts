export interface DeviceClocks {
  /** Reads the wall clock, which runs during sleep and can be set. */
  now(): number
  /** Reads the monotonic clock, which may stop during sleep. */
  elapsed(): number
}

/** A client's estimate of its node's wall clock, from which the deadlines of calls are computed. Runs in browsers too. */
export class NodeClock {
  readonly #device: DeviceClocks
  /** The node's wall clock minus the device's monotonic clock. */
  #offsetMs = -Infinity
  /** The device's wall clock minus its monotonic clock, as of `reset`. */
  #wallOffsetMs = 0

  constructor(device: DeviceClocks) {
    this.#device = device
  }

  /** The node's estimated wall-clock time. After `reset`, undefined until `heard` is called. */
  get now(): number | undefined {
    return this.#offsetMs === -Infinity ? undefined : this.#device.elapsed() + this.#offsetMs
  }

  /** Whether the device's two clocks have diverged since `reset`, as after sleep or a clock change. */
  get hasJumped(): boolean {
    return Math.abs(this.#device.now() - this.#device.elapsed() - this.#wallOffsetMs) > JUMP_MS
  }

  reset(): void {
    this.#offsetMs = -Infinity
    this.#wallOffsetMs = this.#device.now() - this.#device.elapsed()
  }

  /**
   * Updates the estimate from a node's timestamp. Each update moves the estimate back by at most `STEP_BACK_MS`,
   * because delayed frames carry stale times.
   */
  heard(time: number): void {
    this.#offsetMs = Math.max(time - this.#device.elapsed(), this.#offsetMs - STEP_BACK_MS)
  }
}

const JUMP_MS = 2_000
const STEP_BACK_MS = 500
