import { failoverAtScale, type Fault, FAULTS, NODES } from '../simulation/arbiter-at-scale.ts'
import { arbiterUnderFaults } from '../simulation/arbiter.ts'
import { type AcceptanceTest, played, quantile } from './acceptance-test.ts'

const faults = Object.keys(FAULTS) as Fault[]

/** Simulations of the arbiter with as many nodes as it is designed for. */
export const arbiterAtScale: readonly AcceptanceTest[] = [
  played<Record<string, number[]>>({
    name: 'arbiter-failover',
    proves: `${NODES} nodes with an arbiter serve within 15 s of crashes and partitions, and lose no other node.`,
    minutes: 5,
    parts: 25 * faults.length,
    async play(part) {
      const fault = faults[(part - 1) % faults.length]!
      const { failoverMs, idleRate, peakRate } = await failoverAtScale(fault, part)
      return { [fault]: [failoverMs], [`peak ${fault}`]: [peakRate], idle: [idleRate] }
    },
    figure(total) {
      const seconds = (fault: Fault, share: number) =>
        (quantile(total[fault]!, share) / 1_000).toFixed(1)
      const rows = faults
        .filter((fault) => fault in total)
        .map(
          (fault) =>
            `${fault}: p50 ${seconds(fault, 0.5)} s, at most ${seconds(fault, 1)} s and ${quantile(total[`peak ${fault}`]!, 1)} store queries/s`,
        )
      return [
        `healthy: ${Math.round(quantile(total['idle']!, 0.5))} store queries/s`,
        ...rows,
      ].join('; ')
    },
  }),
  played({
    name: 'arbiter-30',
    proves: `With ${NODES} nodes and an arbiter, no entity or singleton has two owners under overlapping faults.`,
    minutes: 5,
    parts: 30,
    play: (seed) => arbiterUnderFaults(seed, NODES),
    figure: ({ seeds, faults: count }) => `${seeds} seeds, ${count} faults, no second owner`,
  }),
]
