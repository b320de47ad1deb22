import { memoryStore, type Write } from 'troupe/persistence'
import { describe, expect, it } from 'vitest'
import { KeyedRandom } from '../../../packages/testkit/src/keyed-random.ts'
import { MemoryStore } from '@troupe/testkit/spi'
import { TestStore } from '../../../packages/troupe/src/test/test-store.ts'

const IDS = Array.from({ length: 40 }, (_, i) => `${i}`)
const travel = async () => {}
const turn = () => new Promise((resolve) => setImmediate(resolve))

function failingStore() {
  const stored = memoryStore()
  const store = new TestStore(stored, new KeyedRandom(1))
  store.failingShare = 1
  return { store, view: store.viewOf(travel), ids: () => stored.ids({ limit: 100 }) }
}

function creation(id: string): Write {
  const state = { bytes: new Uint8Array(1), version: 1 }
  return { id, epoch: 1, after: 0, events: [], state, forgetUpTo: 0, tags: [] }
}

describe('TestStore with injected failures', () => {
  it('rejects reads and writes of durable keys, but still stores some of the rejected writes', async () => {
    const { store } = failingStore()
    const keys = store.keysOf(new MemoryStore(), travel)

    await expect(keys.load()).rejects.toThrow('injected')
    for (const id of IDS) {
      const changes = new Map([[Number(id), new Uint8Array(1)]])
      await expect(keys.write(changes)).rejects.toThrow('injected')
    }

    store.failingShare = 0
    const { size } = await keys.load()
    expect(size).toBeGreaterThan(0)
    expect(size).toBeLessThan(IDS.length)
  })

  it('stalls some store calls, and applies some writes even after reporting them as failed', async () => {
    const { store, view, ids } = failingStore()
    let resume!: () => void
    const stalled = new Promise<void>((resolve) => (resume = resolve))
    store.stall = () => stalled
    const failed: string[] = []
    for (const id of IDS) view.write(creation(id)).catch(() => failed.push(id))
    await turn()
    const [failedAtOnce, storedAtOnce] = [[...failed], await ids()]

    resume()
    await store.drained()
    await turn()

    const late = (await ids()).filter((id) => !storedAtOnce.includes(id))
    expect(late.some((id) => failedAtOnce.includes(id))).toBe(true)
    expect(late.some((id) => !failedAtOnce.includes(id))).toBe(true)
    expect(failed).toHaveLength(IDS.length)
  })
})
