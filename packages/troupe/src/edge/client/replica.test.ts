import { GCounterKey } from '@troupe/replicator/keys'
import { describe, expect, it, vi } from 'vitest'
import { Mirror } from './mirror.ts'
import { openEdge } from './open.ts'
import { memoryStorage } from './storage.ts'

describe('EdgeReplica', () => {
  it('gives each subscribed key only its own counts after an update', async () => {
    await using edge = await openEdge('http://127.0.0.1', {
      storage: memoryStorage(),
      offline: true,
    })
    const keys = Array.from({ length: 50 }, (_, i) => GCounterKey.create(`views/${i}`))
    for (const key of keys) edge.subscribe(key)
    await Promise.all(keys.map((key, i) => edge.update(key, (views) => views.increment(i + 1))))
    using setOwn = vi.spyOn(Mirror.prototype, 'setOwn')

    await edge.update(keys[0]!, (views) => views.increment(99))

    expect(setOwn.mock.calls.flat(2)).toHaveLength(keys.length)
    expect(keys.map((key) => edge.read(key)?.value)).toEqual(
      keys.map((_, i) => (i === 0 ? 100 : i + 1)),
    )
  })
})
