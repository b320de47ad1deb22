import { arbiterUnderFaults } from '../simulation/arbiter.ts'
import { localClusterSettings } from '@troupe/cluster'
import { hashesElsewhere } from '../simulation/determinism-elsewhere.ts'
import { powerCuts } from '../simulation/durable-power-cuts.ts'
import {
  killedNode,
  quietHours,
  type Removal,
  starvedNode,
} from '../simulation/membership-endurance.ts'
import { manyNodes } from '../simulation/many-nodes.ts'
import { oneInstanceEach } from '../simulation/one-instance.ts'
import { anySplit } from '../simulation/split-brain-stories.ts'
import { type AcceptanceTest, grouped, played, quantile } from './acceptance-test.ts'
import { playSeed } from './play-seed.ts'

/** Clusters that live, and are hit, in virtual time. */
export const simulatedTests: readonly AcceptanceTest[] = [
  played({
    name: 'arbiter',
    proves:
      'With an arbiter, no entity or singleton has two owners under overlapping faults of nodes, links and the store, and one cluster serves afterwards.',
    minutes: 6,
    parts: 1_000,
    play: arbiterUnderFaults,
    figure: ({ seeds, faults }) =>
      `${grouped(seeds)} seeds, ${grouped(faults)} faults, no second owner`,
  }),
  played({
    name: 'determinism',
    proves: '1,000 seeds take the same steps and send the same bytes in two processes each',
    minutes: 10,
    parts: 250,
    atOnce: 1,
    play: async (part) => {
      const seeds = [1, 2, 3, 4].map((seed) => 4 * (part - 1) + seed)
      const [here, there] = await Promise.all([
        hashesElsewhere(seeds, ['--hash-seed=1'], { TZ: 'UTC' }),
        hashesElsewhere(seeds, ['--hash-seed=2'], { TZ: 'Asia/Tokyo' }),
      ])
      const unequal = seeds.filter((_, i) => here[i] !== there[i])
      if (unequal.length > 0) throw new Error(`other steps the second time: seed ${unequal.join()}`)
      return { seeds: seeds.length }
    },
    figure: ({ seeds }) => `${grouped(seeds)} seeds played twice, each with one trace hash`,
  }),
  played({
    name: 'split-brain',
    proves:
      'in 10,000 worlds with cuts of all kinds there are never two clusters for longer than it may take to decide',
    minutes: 40,
    parts: 10_000,
    play: (seed) => playSeed(seed, { nodes: 5 }, anySplit),
    figure: ({ seeds, virtualMs }) =>
      `${grouped(seeds)} splits in ${hours(virtualMs)}, never two clusters`,
  }),
  played({
    name: 'one-instance',
    proves:
      'in 10,000 worlds with 50 entities and at least 5 faults each, no entity ever has two live instances, and all answer soon afterwards',
    minutes: 240,
    parts: 10_000,
    play: async (seed) => {
      let counts = { faults: 0, instances: 0 }
      const options = { nodes: 5, settings: localClusterSettings() }
      await playSeed(seed, options, async (world) => {
        counts = await oneInstanceEach(world, { entities: 50, faultsMin: 8 })
      })
      return { worlds: 1, ...counts, fewest: [counts.faults] }
    },
    figure: ({ worlds, faults, instances, fewest }) =>
      `${grouped(worlds)} worlds with ${grouped(faults)} faults, at least ${Math.min(...fewest)} each; ` +
      `of ${grouped(instances)} lives of entities no two of one at the same time`,
  }),
  played({
    name: 'false-suspicion',
    proves:
      'in 24 hours with a fifth of all packets lost, pauses of two seconds and clocks that jump by an hour nobody is called unreachable',
    minutes: 4,
    parts: 240,
    play: (seed) => playSeed(seed, { nodes: 5 }, quietHours(0.1)),
    figure: ({ virtualMs }) => `${hours(virtualMs)}, nobody called unreachable`,
  }),
  played({
    name: 'starved-node',
    proves: 'a node with twenty times too much to do has no healthy node of ten called unreachable',
    minutes: 2,
    parts: 250,
    play: (seed) => playSeed(seed, { nodes: 10 }, starvedNode),
    figure: ({ seeds, virtualMs }) =>
      `${grouped(seeds)} clusters in ${hours(virtualMs)}, no healthy node called unreachable`,
  }),
  played({
    name: 'removal',
    proves:
      'of 1,000 nodes that are killed, 99 of 100 are removed everywhere within 22 s after all call them unreachable, and their entities answer 22 s later',
    minutes: 4,
    parts: 1_000,
    play: async (seed) => {
      const removals: Removal[] = []
      await playSeed(
        seed,
        { nodes: 5 },
        killedNode((removal) => removals.push(removal)),
      )
      return {
        detectedMs: removals.map(({ detectedMs }) => detectedMs),
        removedMs: removals.map(({ removedMs }) => removedMs),
        answeredMs: removals.map(({ answeredMs }) => answeredMs),
      }
    },
    figure: ({ detectedMs, removedMs, answeredMs }) => {
      const all = [detectedMs, removedMs, answeredMs].map((each) => quantile(each, 0.99))
      const [detected, removed, answered] = all
      const figure =
        `${grouped(removedMs.length)} kills: 99 of 100 unreachable for all after ${seconds(detected)}, ` +
        `removed everywhere ${seconds(removed)} later, its entities back ${seconds(answered)} after that`
      const isInTime = (ms = NaN): boolean => ms <= STABLE_AFTER_MS + 2_000
      if (!isInTime(removed) || !isInTime(answered)) throw new Error(figure)
      return figure
    },
  }),
  played({
    name: 'scale',
    proves:
      '1,000 nodes that start at once are all Up for all within 180 virtual seconds, which take 120 s to compute, and rid of 100 that die at once within 60',
    minutes: 6,
    // A small cluster first, to see at once when something is wrong.
    parts: 2,
    atOnce: 1,
    play: async (part) => {
      const nodes = part === 1 ? 40 : 1_000
      const { upMs, cpuMs, removedMs } = await manyNodes(nodes)
      return { nodes: [nodes], upMs: [upMs], cpuMs: [cpuMs], removedMs: [removedMs] }
    },
    figure: ({ nodes, upMs, cpuMs, removedMs }) => {
      const figure =
        `${grouped(nodes.at(-1) ?? 0)} nodes: all Up after ${seconds(upMs.at(-1))}, computed in ` +
        `${seconds(cpuMs.at(-1))}; rid of a tenth that died ${seconds(removedMs.at(-1))} later`
      if (!(Math.max(...cpuMs) <= 120_000)) throw new Error(figure)
      return figure
    },
  }),
  played({
    name: 'power-cuts',
    proves:
      'in 10,000 power cuts no acknowledged write of a durable key is lost, and with write-behind none that is older than its interval',
    minutes: 3,
    parts: 500,
    play: async (seed) => {
      await playSeed(seed, { nodes: 1 }, powerCuts(10, { writeBehindMs: 0, safeAfterMs: 0 }))
      await playSeed(seed, { nodes: 1 }, powerCuts(10, { writeBehindMs: 20, safeAfterMs: 30 }))
      return { cuts: 20 }
    },
    figure: ({ cuts }) => `${grouped(cuts)} power cuts, nothing lost that was promised to be kept`,
  }),
]

function hours(virtualMs: number): string {
  return `${(virtualMs / 3_600_000).toFixed(1)} virtual hours`
}

function seconds(ms = NaN): string {
  return `${(ms / 1_000).toFixed(1)} s`
}

/** Of the default settings. */
const STABLE_AFTER_MS = 20_000
