import {
  runSimulation,
  type SimulationBody,
  type SimulationOptions,
} from '@troupe/testkit/simulation'
import { offlineClients } from '../simulation/offline-clients.ts'
import { replicasConverge } from '../simulation/replicator-convergence.ts'
import { impressionsLast } from '../simulation/replicator-impressions.ts'
import { removalsLast } from '../simulation/replicator-removals.ts'
import { type AcceptanceTest, grouped, played, quantile } from './acceptance-test.ts'

/** Replicated data, in virtual time. */
export const replicatedTests: readonly AcceptanceTest[] = [
  played({
    name: 'convergence',
    proves:
      'In 10,000 simulations of five nodes, all replicas converge within 10 s of the last fault.',
    minutes: 60,
    parts: 10_000,
    play: async (seed) => {
      const healedMs: number[] = []
      await world(seed, (each) => replicasConverge(each, { onEqual: (ms) => healedMs.push(ms) }))
      return { seeds: 1, healedMs }
    },
    figure: ({ seeds, healedMs }) => {
      const slowest = quantile(healedMs, 1)
      const figure = `${grouped(seeds)} simulations, equal after ${grouped(Math.ceil(slowest))} ms at the latest`
      if (!(slowest <= 10_000)) throw new Error(figure)
      return figure
    },
  }),
  played({
    name: 'offline-counters',
    proves:
      '10,000,000 impressions on 1,024 crashing, mostly offline clients are each counted once.',
    minutes: 3,
    parts: 10,
    play: async (seed) => offlineClients(seed),
    figure: ({ impressions, crashes }) =>
      `${grouped(impressions)} impressions through ${grouped(crashes)} crashes, each counted once`,
  }),
  played({
    name: 'takedowns',
    proves:
      'None of 100,000 majority-acknowledged removals is undone by an older put, even with 5 s of clock skew.',
    minutes: 60,
    parts: 9_000,
    play: async (seed) => {
      const removals = { withGoodClocks: 0, withClocksOff: 0 }
      await world(seed, (each) =>
        removalsLast(each, { onEnd: (count) => (removals.withGoodClocks = count) }),
      )
      await world(seed, (each) =>
        removalsLast(each, {
          areClocksOff: true,
          onEnd: (count) => (removals.withClocksOff = count),
        }),
      )
      return removals
    },
    figure: ({ withGoodClocks, withClocksOff }) =>
      `${grouped(withGoodClocks)} removals, and ${grouped(withClocksOff)} with up to 5 s of clock skew, none undone`,
  }),
  played({
    name: 'majority-writes',
    proves:
      'None of 100,000 majority-acknowledged writes is lost when minorities crash and lose their data.',
    minutes: 60,
    parts: 600,
    play: async (seed) => {
      let writes = 0
      await world(seed, (each) => impressionsLast(each, { onEnd: (count) => (writes = count) }))
      return { writes }
    },
    figure: ({ writes }) => `${grouped(writes)} writes, none lost`,
  }),
]

/** Nobody is downed: what a partition costs is delay, not members. */
const OPTIONS: SimulationOptions = {
  arbiter: false,
  nodes: 5,
  settings: { stableAfterMs: 3_600_000 },
}

async function world(seed: number, body: SimulationBody): Promise<void> {
  const { error } = await runSimulation(seed, OPTIONS, body)
  if (error !== undefined) throw error
}
