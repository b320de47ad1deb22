/** The test kit's access to real timers. They are captured at load, so that faking the globals cannot stall the kit. */
const { clearTimeout, setImmediate, setTimeout } = globalThis
const { hrtime } = process

/** Returns real milliseconds since an arbitrary moment. */
export function elapsed(): number {
  const [seconds, nanoseconds] = hrtime()
  return seconds * 1e3 + nanoseconds / 1e6
}

/** Resolves after all pending microtasks have run. */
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
