// The edits that docs/upgrading.md asks of a program, in both directions. Empty them after a release.
import assert from 'node:assert/strict'

/** Returns a program of the release as its user has to change it for this checkout. */
export function afterUpgrade(source: string): string {
  return source
    .replaceAll(/\bdefaults: '0\.11',?/g, '')
    // A failed `data.get` rejects, so its reply needs no check.
    .replaceAll(/^ *if \(\w+\.type === 'GetFailure'\) .*\n/gm, '')
}

/** Returns an app of this checkout as its user runs it on the release, and after a rollback. */
export function beforeUpgrade(source: string): string {
  const start = 'export default defineApp({'
  assert(source.includes(start), `the app lacks "${start}"`)
  return source.replace(start, `${start} defaults: '0.11',`)
}
