// The edits that docs/upgrading.md asks of a program, in both directions. Empty them after a release.

/** Returns a program of the release as its user has to change it for this checkout. */
export function afterUpgrade(source: string): string {
  return source
}

/** Returns an app of this checkout as its user runs it on the release, and after a rollback. */
export function beforeUpgrade(source: string): string {
  return source
}
