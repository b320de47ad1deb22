import type { Harness, TestAppOptions } from 'troupe/test'

/** Returns the options of a `testApp` on a new, empty store. Using them again reopens that store. */
export type Backend = () => Promise<Pick<TestAppOptions, 'real' | 'store' | 'nodes'>>

export async function all<T>(items: AsyncIterable<T>) {
  const found: T[] = []
  for await (const item of items) found.push(item)
  return found
}

/** Lets time pass, virtual or real, until `holds`. */
export async function until(t: Pick<Harness, 'clock'>, holds: () => boolean | Promise<boolean>) {
  for (let i = 0; i < 600; i++) {
    if (await holds()) return
    await t.clock.advance(50)
  }
  throw new Error(`this did not become true within 30 s: ${String(holds)}`)
}
