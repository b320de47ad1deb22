/** The two clocks of a device. */
export interface DeviceClocks {
  /** The wall clock. It goes on while the device sleeps, and can be set. */
  now(): number
  /** The monotonic clock. It is never set, and may stop while the device sleeps. */
  elapsed(): number
}

/** A client's estimate of its node's wall clock, from which the deadlines of calls are computed. Runs in browsers too. */
export class NodeClock {
  readonly #device: DeviceClocks
  /** The node's clock minus the monotonic one. */
  #offsetMs = -Infinity
  /** The device's wall clock minus its monotonic one, as of `reset`. */
  #wallOffsetMs = 0

  constructor(device: DeviceClocks) {
    this.#device = device
  }

  /** Undefined between `reset` and `heard`. */
  get now(): number | undefined {
    return this.#offsetMs === -Infinity ? undefined : this.#device.elapsed() + this.#offsetMs
  }

  /** The device has slept, or its clock was set. Only the node can tell which. */
  get hasJumped(): boolean {
    return Math.abs(this.#device.now() - this.#device.elapsed() - this.#wallOffsetMs) > JUMP_MS
  }

  reset(): void {
    this.#offsetMs = -Infinity
    this.#wallOffsetMs = this.#device.now() - this.#device.elapsed()
  }

  /** A frame that was slow to arrive shows too early a time, so it moves the estimate back only a little. */
  heard(time: number): void {
    this.#offsetMs = Math.max(time - this.#device.elapsed(), this.#offsetMs - STEP_BACK_MS)
  }
}

const JUMP_MS = 2_000
const STEP_BACK_MS = 500
