import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { type Crdt, encodeState } from '@troupe/crdt'
import { DistributedData, GCounterKey, PNCounterMapKey } from '@troupe/replicator'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import type { BenchCase, Figure, Suite } from './harness/bench-case.ts'
import { alsoAtMost, ratioAtMost, valueAtLeast, valueAtMost } from './harness/goals.ts'
import { verify } from './harness/measure.ts'
import { heapEstimate } from './replicator/heap-estimate.ts'

/** Replicated data over time: expiry, freed names and pruning in simulated time, a real joiner, and memory. */
export const suite: Suite = ({ quick, against }) => [
  turnover('expiry', quick ? 5 : 1_000),
  turnover('freed-names', quick ? 5 : 1_000),
  replacements(quick ? 3 : 200),
  joiner(quick ? 1_000 : 100_000, against),
  heapEstimate(quick ? 2_000 : 50_000),
]

const ONCE = { rounds: 1, warmUps: 0 }
const dataOf = ({ system }: SimulatedNode): DistributedData => DistributedData.get(system)

/** Three nodes get `rate` new keys a second, which expire after 30 s or are deleted. Counts those gone in the last minute. */
function turnover(name: 'expiry' | 'freed-names', rate: number): BenchCase {
  return {
    name,
    unit: 'keys/simulated s',
    goals: [valueAtLeast(1_000)],
    rounds: ONCE,
    ours: async () => {
      const expireAfterMs = { 'expiry-*': 30_000 }
      await using cluster = await TestCluster.start({
        arbiter: false,
        start: ({ system }) => DistributedData.start(system, { expireAfterMs }),
      })
      const [writer, observer] = [dataOf(cluster.nodes[1]), dataOf(cluster.nodes[2])]
      const keyOf = (i: number) => GCounterKey.create(`${name}-${i}`)
      let created = 0
      let removed = 0
      observer.subscribePrefix(name, () => {}, { onDeleted: () => removed++ })
      const goneAfter = async (seconds: number): Promise<number> => {
        for (let second = 0; second < seconds; second++) {
          for (const end = created + rate; created < end; created++) {
            void writer.update(keyOf(created), (hits) => hits.increment())
            if (name === 'freed-names') void writer.delete(keyOf(created))
          }
          await cluster.clock.advance('1s')
        }
        verify('keys that arrived', removed + observer.metrics.keys, created)
        if (name === 'expiry') return removed
        const probes = Array.from({ length: created }, (_, i) =>
          observer.update(keyOf(i), () => {}),
        )
        // The update of a name that is still deleted rejects.
        return (await Promise.allSettled(probes)).filter(({ status }) => status === 'fulfilled')
          .length
      }
      const before = await goneAfter(90)
      const after = await goneAfter(60)
      return { value: (after - before) / 60, also: { 'keys held': created - after } }
    },
  }
}

/** Each new process counts in a counter and in a map of 100 counters. Default settings, and then ten minutes. */
function replacements(count: number): BenchCase {
  const [Views, Likes] = [GCounterKey.create('views'), PNCounterMapKey.create<string>('likes')]
  return {
    name: 'replacements',
    unit: 'x first size',
    goals: [valueAtMost(1.3), alsoAtMost('map of counters', 1.3)],
    rounds: ONCE,
    ours: async () => {
      await using cluster = await TestCluster.start({ arbiter: false, start: dataOf })
      const { nodes, clock } = cluster
      const add = async (node: SimulatedNode): Promise<void> => {
        void dataOf(node).update(Views, (views) => views.increment())
        for (let i = 0; i < 100; i++)
          void dataOf(node).update(Likes, (likes) => likes.increment(`post-${i}`))
        await clock.advance('10s')
      }
      const bytes = (key: typeof Views | typeof Likes): number =>
        encodeState(dataOf(nodes[0]).read<unknown>(key) as Crdt).length
      for (const node of nodes) await add(node)
      const [views, likes] = [bytes(Views), bytes(Likes)]
      for (let i = 0; i < count; i++) {
        const node = nodes[i % 3] as SimulatedNode
        await node.stop()
        await cluster.form()
        await add(node)
        if (i % 3 === 2) await clock.advance('1m')
      }
      await clock.advance('10m')
      verify('views', dataOf(nodes[1]).read(Views)?.value, count + 3)
      verify('likes', dataOf(nodes[1]).read(Likes)?.get('post-7'), count + 3)
      return { value: bytes(Views) / views, also: { 'map of counters': bytes(Likes) / likes } }
    },
  }
}

/** Uses the builds of this checkout and of `against`. */
function joiner(keys: number, against: string | undefined): BenchCase {
  const program = join(import.meta.dirname, 'replicator/joiner-program.mjs')
  const run = (checkout: string): Figure =>
    JSON.parse(
      execFileSync(process.execPath, ['--expose-gc', program, checkout, String(keys)], {
        encoding: 'utf8',
        timeout: 300_000,
      }),
    ) as Figure
  return {
    name: 'joiner',
    unit: 'ms of CPU',
    goals: [ratioAtMost(0.5), alsoAtMost('ms from Up to complete', 2_000)],
    rounds: { rounds: 5, warmUps: 0 },
    ours: () => run(join(import.meta.dirname, '../..')),
    ...(against !== undefined && { rawName: 'the other checkout', raw: () => run(against) }),
  }
}
