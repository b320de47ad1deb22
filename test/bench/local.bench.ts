import type { Suite } from './harness/bench-case.ts'
import { askCases } from './local/asks.ts'
import { fairnessCases } from './local/fairness.ts'
import { features } from './local/features.ts'
import { handlerCases } from './local/handlers.ts'
import { lifecycleCases } from './local/lifecycles.ts'
import { manyTimerCases } from './local/many-timers.ts'
import { oneToManyCases } from './local/one-to-many.ts'
import { oneToOneCases } from './local/one-to-one.ts'
import { populationCases } from './local/populations.ts'
import { timerFires } from './local/timers.ts'

/** The actors of one process: messages, asks, lives, timers, failures, and what the rest of the process gets. */
export const suite: Suite = ({ quick }) => {
  const count = (full: number): number => (quick ? full / 20 : full)
  return [
    ...oneToOneCases(count),
    ...oneToManyCases(count),
    ...populationCases(count),
    ...askCases(quick),
    ...manyTimerCases(quick),
    ...lifecycleCases(quick),
    timerFires(count(200_000)),
    ...handlerCases(count),
    features(count(2_000)),
    ...fairnessCases(quick),
  ]
}
