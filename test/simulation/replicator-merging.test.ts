import { localClusterSettings } from '@troupe/cluster'
import { DistributedData, GCounterKey, LWWMapKey, writeMajority } from '@troupe/replicator'
import { expect } from 'vitest'
import { simulation } from '../kits/simulation.ts'
import { areEqual, dataOf } from '../replicator/fixture.ts'
import { seeds } from './seeds.ts'

const Prices = LWWMapKey.create<string, number>('prices')
const Views = GCounterKey.create('views')

simulation(
  'the replicator merges sustained local writes into few deltas, and still sends a later single write without delay',
  { nodes: 3, settings: localClusterSettings(), seeds: seeds(6, 2) },
  async ({ nodes, clock, cluster, network, onStart, random }) => {
    await onStart(({ system }) => DistributedData.start(system))
    await clock.until(() => nodes.every((node) => dataOf(node).isComplete), '30s')
    const choices = random('writes')
    const [writer, reader] = [dataOf(nodes[0]!), dataOf(nodes[1]!)]
    let views = 0
    async function sustain(ms: number, beside = () => {}): Promise<void> {
      for (let i = 0; i < ms; i++) {
        for (let left = 5 + choices.below(10); left > 0; left--, views++) {
          void writer.update(Views, (counter) => counter.increment())
          void writer.update(Prices, (map) => map.put(`item ${choices.below(20)}`, views))
        }
        beside()
        await clock.advance(1)
      }
    }

    let [changes, seen] = [0, 0]
    await sustain(200 + choices.below(40), () => {
      const value = Number(reader.read(Views)?.value ?? 0)
      if (value !== seen) [changes, seen] = [changes + 1, value]
    })
    expect(changes).toBeGreaterThan(4)
    expect(changes).toBeLessThan(25)
    await clock.advance(100)
    expect(areEqual(cluster)).toBe(true)

    // A majority write takes the waiting local writes with it.
    await sustain(20 + choices.below(60))
    const consistency = writeMajority({ timeoutMs: 1_000 })
    await cluster.run(writer.update(Prices, (map) => map.put('sale', 1), { consistency }))
    expect(
      nodes.filter((node) => Number(dataOf(node).read(Views)?.value) === views).length,
    ).toBeGreaterThan(1)

    await sustain(150, () => choices.below(50) === 0 && network.breakLinks(nodes[0]!))
    await clock.until(() => areEqual(cluster), '30s')
    expect(Number(reader.read(Views)?.value)).toBe(views)

    await clock.advance('1s')
    void writer.update(Views, (counter) => counter.increment())
    await clock.advance(LONE_WRITE_MS)
    expect(Number(reader.read(Views)?.value)).toBe(views + 1)

    // Without an advance of the clock, many turns are one burst.
    await clock.advance('1s')
    for (let i = 0; i < 200; i++) {
      void writer.update(Views, (counter) => counter.increment())
      await clock.settle()
    }
    await clock.advance(LONE_WRITE_MS)
    expect(Number(reader.read(Views)?.value)).toBe(views + 201)
  },
)

/** The simulated network's longest delay. */
const LONE_WRITE_MS = 10
