import {
  type DistributedData,
  GCounterKey,
  LWWMapKey,
  LWWRegisterKey,
  ORSetKey,
  PNCounterMapKey,
} from '@troupe/replicator'
import type { BenchCase } from '../harness/bench-case.ts'
import { valueAtMost } from '../harness/goals.ts'
import { verify } from '../harness/measure.ts'
import { inBatches, Nodes } from './nodes.ts'

const order = (id: number) => ({
  id,
  customer: `customer-${id}`,
  items: [{ sku: `sku-${id}`, price: 4.5 }],
})

const WRITES: Record<string, (data: DistributedData, i: number) => unknown> = {
  counters: (data, i) =>
    data.update(GCounterKey.create(`views-${i}`), (views) => views.increment()),
  registers: (data, i) =>
    data.update(LWWRegisterKey.create(`cart-${i}`), (cart) => cart.set(order(i))),
  map: (data, i) => data.update(LWWMapKey.create('orders'), (map) => map.put(`o${i}`, order(i))),
  set: (data, i) => data.update(ORSetKey.create('open'), (set) => set.add(order(i))),
  'map of counters': (data, i) =>
    data.update(PNCounterMapKey.create('likes'), (map) => map.increment(`p${i}`)),
}

/** The metric `heapBytes` over the measured growth of the heap, for each kind of data. */
export function heapEstimate(count: number): BenchCase {
  return {
    name: 'heap-estimate',
    unit: 'factor of the largest error',
    goals: [valueAtMost(2)],
    rounds: { rounds: 1, warmUps: 0 },
    ours: async () => {
      const nodes = new Nodes(1)
      await nodes.open()
      const data = nodes.data(0)
      const measure = () => {
        globalThis.gc?.()
        return { used: process.memoryUsage().heapUsed, heapBytes: 0, ...data.metrics }
      }
      const also: Record<string, number> = {}
      for (const [kind, write] of Object.entries(WRITES)) {
        const before = measure()
        await inBatches(count, (i) => void write(data, i))
        const after = measure()
        verify('entries', after.entries - before.entries, count)
        also[kind] = (after.heapBytes - before.heapBytes) / (after.used - before.used)
      }
      await nodes.close()
      return {
        value: Math.max(...Object.values(also).flatMap((ratio) => [ratio, 1 / ratio])),
        also,
      }
    },
  }
}
