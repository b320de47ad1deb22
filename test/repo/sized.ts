import { TestRunner } from 'vitest'

/** `quick` under `npm test`. `full` in the long suite, for mutants, and when a file is run by name. */
export function sized<T>(full: T, quick: T): T {
  return TestRunner.matchesTags(['long']) ? full : quick
}
