import type { Simulation } from '@troupe/testkit/simulator'

/** The CI run of a commit that is not a release. */
export const IS_SHORT_RUN: boolean = process.env['TROUPE_FEWER_SEEDS'] === '1'

/** False if the environment selects other seeds, which need not reach the situations that the usual seeds reach. */
export const HAS_USUAL_SEEDS: boolean = ['TROUPE_FIRST_SEED', 'TROUPE_SEED', 'TROUPE_REPLAY'].every(
  (name) => !process.env[name],
)

/** Mutants test the tests, so CI runs them only in a deep run. */
export const RUNS_MUTANTS: boolean = !IS_SHORT_RUN && process.env['TROUPE_NO_MUTANTS'] !== '1'

/** All of these seeds, or `fewer` of them in the CI run of a commit that is not a release. */
export function seeds(full: number, fewer: number = shareOf(full)): number {
  return IS_SHORT_RUN ? fewer : full
}

/** A 32nd of many seeds, and an eighth of few, but at least seeds 1 and 2, so that one runs on the arbiter. */
function shareOf(full: number): number {
  return Math.ceil(Math.max(full / 32, Math.min(full / 8, 3), Math.min(full, 2)))
}

/**
 * Until disposal, has the test kit run `count` seeds from TROUPE_FIRST_SEED, which a deep run sets. The kit's own
 * variables take precedence, so that a failure's replay command works.
 */
export function fromFirstSeed(count: number = 20): Disposable {
  const { env } = process
  const first = env['TROUPE_FIRST_SEED']
  const applies = first && count > 0 && !env['TROUPE_SEED']
  const variables = applies
    ? { TROUPE_SEED: first, ...(!env['TROUPE_SEEDS'] && { TROUPE_SEEDS: String(count) }) }
    : {}
  Object.assign(env, variables)
  return { [Symbol.dispose]: () => Object.keys(variables).forEach((name) => delete env[name]) }
}

/** The seeds of a simulation that has one test for each seed. */
export function seedList(count: number, usualFirst: number = 1): number[] {
  const { TROUPE_FIRST_SEED, TROUPE_SEED, TROUPE_SEEDS } = process.env
  const first = Number(TROUPE_SEED || TROUPE_FIRST_SEED || usualFirst)
  const length = Number(TROUPE_SEEDS || (TROUPE_SEED ? 1 : count))
  return Array.from({ length }, (_, i) => first + i)
}

/** Half of the seeds run on the arbiter: 2, 3, 6, 7 and so on, so that odd and even seeds each meet both mechanisms. */
export function arbiter(seed: number): boolean {
  return seed % 4 >= 2
}

/** Whether this run has the arbiter. A scenario may also run with other options than those of `arbiter`. */
export function hasArbiter({ nodes }: Simulation): boolean {
  return nodes.some((node) => node.isStarted && node.cluster.settings.arbiter !== undefined)
}

/** The mutants that a simulation must find. */
export function mutants<T>(all: readonly T[]): readonly T[] {
  return RUNS_MUTANTS ? all : []
}

/** The kinds of store for a slow test of processes. A short run takes only the last, which is the one of production. */
export function storeKinds<T>(all: readonly T[]): readonly T[] {
  return IS_SHORT_RUN ? all.slice(-1) : all
}
