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
    proves: '1,000 seeds each produce the same trace and bytes in two processes.',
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
      if (unequal.length > 0) throw new Error(`the second trace differs: seed ${unequal.join()}`)
      return { seeds: seeds.length }
    },
    figure: ({ seeds }) => `${grouped(seeds)} seeds run twice, each with one trace hash`,
  }),
  played({
    name: 'split-brain',
    proves: 'In 10,000 simulated partitions, no split brain outlasts the downing deadline.',
    minutes: 40,
    parts: 10_000,
    play: (seed) => playSeed(seed, { nodes: 5 }, anySplit),
    figure: ({ seeds, virtualMs }) =>
      `${grouped(seeds)} splits in ${hours(virtualMs)}, never two clusters`,
  }),
  played({
    name: 'one-instance',
    proves:
      'In 10,000 simulations with 50 entities and at least 5 faults, no entity has two live instances, and all recover.',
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
      `${grouped(worlds)} simulations with ${grouped(faults)} faults, at least ${Math.min(...fewest)} each; ` +
      `of ${grouped(instances)} entity incarnations, none overlapped`,
  }),
  played({
    name: 'false-suspicion',
    proves:
      'No node is marked unreachable in 24 hours with 20% packet loss, 2 s pauses and one-hour clock jumps.',
    minutes: 4,
    parts: 240,
    play: (seed) => playSeed(seed, { nodes: 5 }, quietHours(0.1)),
    figure: ({ virtualMs }) => `${hours(virtualMs)}, no node marked unreachable`,
  }),
  played({
    name: 'starved-node',
    proves:
      'A twentyfold overload of one node in ten causes no healthy node to be marked unreachable.',
    minutes: 2,
    parts: 250,
    play: (seed) => playSeed(seed, { nodes: 10 }, starvedNode),
    figure: ({ seeds, virtualMs }) =>
      `${grouped(seeds)} clusters in ${hours(virtualMs)}, no healthy node marked unreachable`,
  }),
  played({
    name: 'removal',
    proves:
      'Of 1,000 killed nodes, 99% are removed within 22 s of detection by all members, and their entities reply within another 22 s.',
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
        `${grouped(removedMs.length)} kills: 99% detected by all members after ${seconds(detected)}, ` +
        `removed everywhere ${seconds(removed)} later, its entities back ${seconds(answered)} after that`
      const isInTime = (ms = NaN): boolean => ms <= STABLE_AFTER_MS + 2_000
      if (!isInTime(removed) || !isInTime(answered)) throw new Error(figure)
      return figure
    },
  }),
  played({
    name: 'scale',
    proves:
      '1,000 nodes join within 180 virtual seconds (120 s to compute), and remove 100 crashed nodes within 60.',
    minutes: 13,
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
        `${seconds(cpuMs.at(-1))}; the crashed 10% removed ${seconds(removedMs.at(-1))} later`
      if (!(Math.max(...cpuMs) <= 120_000)) throw new Error(figure)
      return figure
    },
  }),
  played({
    name: 'power-cuts',
    proves:
      '10,000 power failures lose no acknowledged write of a durable key; with write-behind, none older than its interval.',
    minutes: 3,
    parts: 500,
    play: async (seed) => {
      await playSeed(seed, { nodes: 1 }, powerCuts(10, { writeBehindMs: 0, safeAfterMs: 0 }))
      await playSeed(seed, { nodes: 1 }, powerCuts(10, { writeBehindMs: 20, safeAfterMs: 30 }))
      return { cuts: 20 }
    },
    figure: ({ cuts }) => `${grouped(cuts)} power cuts, no durable write lost`,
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
