/** All of these seeds, or the first quarter in the CI run of a commit that is not a release. */
export function seeds(full: number): number {
  return process.env['TROUPE_FEWER_SEEDS'] === '1' ? Math.ceil(full / 4) : full
}
