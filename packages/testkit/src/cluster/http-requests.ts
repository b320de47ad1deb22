import { TestKitError } from '../errors.ts'
import { isDoneWithin } from '../real-time.ts'

const hostFetch = globalThis.fetch

/**
 * The `fetch` calls of simulated code. Virtual time stops until each response is complete, and callers
 * resume in call order, so a run does not depend on the speed of the server.
 */
export class HttpRequests {
  readonly #pending: Promise<() => void>[] = []
  #isIntercepting = false
  #isCallerRunning = false
  /** True while virtual time stands still for a request. */
  isWaiting = false

  get hasPending(): boolean {
    return this.#pending.length > 0
  }

  /** True if the running code may be a mock server in this process, at work on an open request. */
  get isServerBusy(): boolean {
    return this.hasPending && !this.#isCallerRunning
  }

  /** Attributes execution to simulated code, rather than a mock server, until the microtask queue empties. */
  callerRuns(): void {
    if (!this.isServerBusy) return
    this.#isCallerRunning = true
    queueMicrotask(() => process.nextTick(() => (this.#isCallerRunning = false)))
  }

  /** Intercepts the global `fetch`, unless the test stubbed it. Returns an undo function. */
  intercept(): () => void {
    if (globalThis.fetch !== hostFetch) return () => {}
    globalThis.fetch = this.#fetch
    this.#isIntercepting = true
    return () => {
      this.#isIntercepting = false
      if (globalThis.fetch === this.#fetch) globalThis.fetch = hostFetch
    }
  }

  readonly #fetch: typeof hostFetch = (...args) => {
    if (!this.#isIntercepting) return hostFetch(...args)
    return new Promise((resolve, reject) => {
      this.#pending.push(
        buffered(hostFetch(...args)).then(
          (response) => () => resolve(response),
          (error: unknown) => () => reject(error),
        ),
      )
      this.callerRuns()
    })
  }

  /** Waits in real time for the oldest request; returns the function that resumes its caller. */
  async next(): Promise<() => void> {
    const oldest = this.#pending.shift() as Promise<() => void>
    this.isWaiting = true
    const isDone = await isDoneWithin(oldest, TIMEOUT_MS)
    this.isWaiting = false
    if (isDone) return oldest
    throw new TestKitError(
      'REAL_WORLD_IN_SIMULATION',
      `fetch() got no complete response within ${TIMEOUT_MS} ms of real time. The cluster is suspended ` +
        'during a request, so the server must not stream endlessly or wait for the cluster; stub fetch, or pass { real: true } to testApp',
    )
  }
}

/** Buffers the body by reading a clone. Errors surface when the caller reads the body. */
async function buffered(request: Promise<Response>): Promise<Response> {
  const response = await request
  await Promise.allSettled([response.clone().arrayBuffer()])
  return response
}

const TIMEOUT_MS = 30_000
