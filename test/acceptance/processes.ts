import { crowd } from '../processes/support/crowd.ts'
import { standstill } from '../processes/support/standstill.ts'
import { rollingRestart } from '../processes/support/rolling-restart.ts'
import { type AcceptanceTest, grouped, played, quantile } from './acceptance-test.ts'

/** Real processes, really stopped. */
export const processTests: readonly AcceptanceTest[] = [
  played({
    name: 'standstill',
    proves:
      'After 500 process pauses of 1 to 120 s, entities stay fenced until membership is confirmed, and none has two owners.',
    minutes: 90,
    parts: 500,
    // They sleep most of the time.
    atOnce: 4,
    play: async (part) => {
      // Spread evenly over the orders of magnitude, in no order; the first one is short.
      const { hasEnded } = await standstill(1_000 * 120 ** ((part * 0.618 + 0.67) % 1))
      return { stops: 1, ended: Number(hasEnded) }
    },
    figure: ({ stops, ended }) =>
      `${grouped(stops)} stops, after ${grouped(ended)} of which the node had been removed; no work while fenced, no second owner`,
  }),
  played({
    name: 'rolling-restart',
    proves:
      'In 20 rolling restarts of five processes at 500 asks a second, no ask fails and p99 latency during handoff is below 500 ms.',
    minutes: 12,
    parts: 20,
    atOnce: 1,
    play: async (part) => {
      // The first one is short, for the tests.
      const { asks, leavingMs, otherMs, endedMs } = await rollingRestart(part === 1 ? 1 : 5)
      return { asks, leavingMs, otherMs, endedMs }
    },
    figure: ({ asks, leavingMs, otherMs, endedMs }) => {
      const [leaving, other, ended] = [leavingMs, otherMs, endedMs].map((each) =>
        quantile(each, 0.99).toFixed(0),
      )
      const longest = Math.max(quantile(leavingMs, 1), quantile(otherMs, 1)).toFixed(0)
      const figure =
        `${endedMs.length} restarts, ${grouped(asks)} asks, none failed; p99 below ` +
        `${leaving} ms during handoff and ${other} ms otherwise, the longest ${longest} ms; a node stopped after ${ended} ms`
      if (!(quantile(leavingMs, 0.99) <= HAND_OVER_MS)) throw new Error(figure)
      return figure
    },
  }),
  played({
    name: 'crowd',
    proves: '1,000,000 entities start on three processes, and are rebalanced when a fourth joins.',
    minutes: 5,
    parts: 2,
    atOnce: 1,
    play: async (part) => {
      // The first one is short, for the tests.
      const { entities, startMs, ...figures } = await crowd(part === 1 ? 10_000 : 1_000_000)
      const { bytesPerEntity, sharedMs, answeredMs } = figures
      return {
        entities: [entities],
        startMs: [startMs],
        bytesPerEntity: [bytesPerEntity],
        sharedMs: [sharedMs],
        answeredMs: [answeredMs],
      }
    },
    figure: ({ entities, startMs, bytesPerEntity, sharedMs, answeredMs }) =>
      entities
        .map(
          (count, i) =>
            `${grouped(count)} entities had started after ${seconds(startMs[i])} and take ${bytesPerEntity[i]?.toFixed(0)} bytes each; ` +
            `the fourth process had its share after ${seconds(sharedMs[i])}, and all had answered ${seconds(answeredMs[i])} later`,
        )
        .join('\n'),
  }),
]

function seconds(ms = NaN): string {
  return `${(ms / 1_000).toFixed(1)} s`
}

const HAND_OVER_MS = 500
