/* oxlint-disable typescript/unbound-method -- the replaced method is called with its `this` */
// Temporary: shows that a restructuring changes no write to the store.
import { createHash } from 'node:crypto'
import { memoryStore, type PersistenceStore } from 'troupe/persistence'
import { expect, it, vi } from 'vitest'
import { simulateData } from './app-data.ts'
import { simulateLive } from './app-live.ts'
import { simulateWork } from './app-work.ts'

async function writesOf(simulate: () => Promise<unknown>): Promise<string> {
  const prototype = Object.getPrototypeOf(memoryStore()) as PersistenceStore
  const { write } = prototype
  const hash = createHash('sha256')
  let count = 0
  // Stored failures hold stack traces, which name source files.
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  prototype.write = function (this: unknown, change) {
    count++
    hash.update(JSON.stringify(change, canonical))
    return write.call(this, change)
  }
  await simulate().finally(() => {
    Error.stackTraceLimit = stackTraceLimit
    prototype.write = write
  })
  return `${count} writes, ${hash.digest('hex').slice(0, 16)}`
}

function canonical(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const raw = this[key]
  if (raw instanceof Uint8Array) return Buffer.from(raw).toString('base64')
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
}

vi.setConfig({ testTimeout: 600_000 })

it('app-work', async () => {
  expect(await writesOf(() => simulateWork({ seeds: 3 }))).toMatchInlineSnapshot(
    `"2228 writes, 6e3c9f8586d9dc4f"`,
  )
})

it('app-data', async () => {
  expect(await writesOf(() => simulateData({ seeds: 16 }))).toMatchInlineSnapshot(
    `"2682 writes, fe0b9fc477f0bf90"`,
  )
})

it('app-live', async () => {
  expect(await writesOf(() => simulateLive({ seeds: 8 }))).toMatchInlineSnapshot(
    `"242 writes, 145040c67e21db06"`,
  )
})
