import { suite as ask } from '../ask.bench.ts'
import type { BenchCase, BenchOptions } from '../harness/bench-case.ts'
import { suite as timers } from '../timers.bench.ts'

/** Cases that have suites of their own, under the names they bear among the others. */
export function casesFromSuites(options: BenchOptions): readonly BenchCase[] {
  return [...ask(options), ...timers(options)].map((each) => {
    const name = NAMES[each.name]
    if (name === undefined) throw new Error(`what is ${each.name} called in the suite local?`)
    return { ...each, name }
  })
}

const NAMES: Readonly<Record<string, string>> = {
  sequential: 'ask-sequential',
  concurrent: 'ask-concurrent',
  'many-each': 'timers',
  'one-each': 'timer-bytes',
}
