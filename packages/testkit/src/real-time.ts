/**
 * The only file of the test kit that touches the timers of the host. They are taken once, so that a
 * test which fakes the globals does not stop the test kit as well.
 */
const { clearTimeout, setImmediate, setTimeout } = globalThis
const { hrtime } = process

/** Real milliseconds since an arbitrary moment. */
export function elapsed(): number {
  const [seconds, nanoseconds] = hrtime()
  return seconds * 1e3 + nanoseconds / 1e6
}

/** Resolves when no promise of this process can go on by itself: all that is not I/O has settled. */
export function settled(): Promise<void> {
  return new Promise((resolve) => void setImmediate(resolve))
}

/** Resolves after `ms` of real time. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => void setTimeout(resolve, ms))
}

/** Calls `look` after `ms` of real time, unless nothing else keeps the process alive. */
export function later(ms: number, look: () => void): void {
  setTimeout(look, ms).unref()
}

/** True when `work` resolved within `timeoutMs` of real time. Rejects as `work` does. */
export async function isDoneWithin(work: Promise<unknown>, timeoutMs: number): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined
  const tooLate = new Promise<boolean>((resolve) => {
    timer = setTimeout(() => resolve(false), timeoutMs)
  })
  try {
    return await Promise.race([work.then(() => true), tooLate])
  } finally {
    clearTimeout(timer)
  }
}
