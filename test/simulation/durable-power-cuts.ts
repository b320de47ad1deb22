import type { ActorSystem } from '@troupe/actor'
import { DistributedData, LWWMapKey } from '@troupe/replicator'
import { MemoryStore } from '@troupe/testkit/spi'
import type { SimulationBody } from '@troupe/testkit/simulation'
import { expect } from 'vitest'

const Kept = LWWMapKey.create<string, number>('kept')

/**
 * A node writes to a durable key, and the power fails in the midst of it, again and again: whatever was
 * acknowledged `safeAfterMs` before is there afterwards.
 */
export function powerCuts(
  cuts: number,
  { writeBehindMs, safeAfterMs }: { readonly writeBehindMs: number; readonly safeAfterMs: number },
): SimulationBody {
  return async ({ nodes: [node], cluster, clock, random, onStart }) => {
    await onStart(({ system, disk }) => {
      const durable = { keys: ['kept'], store: new MemoryStore(disk), writeBehindMs }
      DistributedData.start(system, { durable })
    })
    const draws = random('power')
    const acknowledged: { readonly writer: string; readonly n: number; readonly at: number }[] = []
    const write = async (writer: string): Promise<void> => {
      const data = DistributedData.get(node.system)
      for (let n = (data.read(Kept)?.get(writer) ?? 0) + 1; ; n++) {
        const { type } = await data.update(Kept, (map) => map.put(writer, n))
        expect(type).toBe('UpdateSuccess')
        acknowledged.push({ writer, n, at: clock.now })
        await passed(node.system, 1)
      }
    }
    for (let cut = 0; cut < cuts; cut++) {
      for (const writer of ['a', 'b', 'c', 'd']) void write(writer)
      await clock.advance(1 + draws.below(50))
      const at = clock.now
      await node.restart()
      await cluster.run(DistributedData.get(node.system).get(Kept))
      const found = DistributedData.get(node.system).read(Kept)
      for (const each of acknowledged.splice(0)) {
        if (each.at > at - safeAfterMs) continue
        expect(found?.get(each.writer) ?? 0).toBeGreaterThanOrEqual(each.n)
      }
    }
  }
}

/** Resolves after so many milliseconds of the node's time; never if it dies before. */
function passed({ platform }: ActorSystem, ms: number): Promise<void> {
  return new Promise((resolve) => {
    const timer = { deadlineMs: 0, previous: null, next: null, slot: -1, fire: () => resolve() }
    platform.timers.start(timer, ms)
  })
}
