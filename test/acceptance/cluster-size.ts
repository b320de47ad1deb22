import { failoverAtScale } from '../simulation/arbiter-at-scale.ts'
import { appAtSize, appFailoverMs } from '../simulation/cluster-size.ts'
import { type AcceptanceTest, played } from './acceptance-test.ts'

type Case = (seed: number) => Promise<Record<string, number>>

const SEEDS = 3
const failover =
  (measureMs: (seed: number) => Promise<number>): Case =>
  async (seed) => ({ 'failover s': (await measureMs(seed)) / 1_000 })

/** The first case is the smoke test, so it is a short one. */
const CASES: readonly (readonly [name: string, run: Case])[] = [
  ['an app with the arbiter', failover((seed) => appFailoverMs(seed, true))],
  ...[3, 10, 30, 60].map(
    (size) => [`${size} nodes`, (seed: number) => appAtSize(size, seed)] as const,
  ),
  ['an app with seeds', failover((seed) => appFailoverMs(seed, false))],
  [
    'no app, with the arbiter',
    failover(async (seed) => (await failoverAtScale('1 node crashes', seed, 3)).failoverMs),
  ],
]

/** The simulated figures of "Cluster size" and "Failover" in docs/reference/benchmarks.md. */
export const clusterSize: AcceptanceTest = played<Record<string, number[]>>({
  name: 'cluster-size',
  proves:
    'An app on 3 to 60 nodes loses no write in a rolling deploy, or when a third of its nodes crash.',
  minutes: 7,
  parts: SEEDS * CASES.length,
  async play(part) {
    const [name, run] = CASES[(part - 1) % CASES.length]!
    const figures = Object.entries(await run(Math.ceil(part / CASES.length)))
    return Object.fromEntries(figures.map(([figure, value]) => [`${name}: ${figure}`, [value]]))
  },
  figure(total) {
    const shown = (value: number) => Number(value.toPrecision(3))
    return Object.entries(total)
      .sort(([a], [b]) => a.localeCompare(b, 'en', { numeric: true }))
      .map(([name, all]) => `\n  ${name} ${shown(Math.min(...all))} to ${shown(Math.max(...all))}`)
      .join('')
  },
})
