/** The CI run of a commit that is not a release. */
export const IS_SHORT_RUN: boolean = process.env['TROUPE_FEWER_SEEDS'] === '1'

/** All of these seeds, or `fewer` of them in the CI run of a commit that is not a release. */
export function seeds(full: number, fewer: number = shareOf(full)): number {
  return IS_SHORT_RUN ? fewer : full
}

/** A 32nd of many seeds, and an eighth of few. */
function shareOf(full: number): number {
  return Math.ceil(Math.max(full / 32, Math.min(full / 8, 3)))
}

/** Half of the seeds run on the arbiter: 2, 3, 6, 7 and so on, so that odd and even seeds each meet both mechanisms. */
export function arbiter(seed: number): boolean {
  return seed % 4 >= 2
}

/** The mutants that a simulation must find. They test the test, so CI runs them only for a release. */
export function mutants<T>(all: readonly T[]): readonly T[] {
  return IS_SHORT_RUN ? [] : all
}

/** The kinds of store for a slow test of processes. A short run takes only the last, which is the one of production. */
export function storeKinds<T>(all: readonly T[]): readonly T[] {
  return IS_SHORT_RUN ? all.slice(-1) : all
}
