import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { root } from '../repo/repository.ts'
import { COMMITS, isAtLeast } from './releases/releases.ts'

// The commit that records a release also sets the next version, so no second tarball has the release's version.
it('the version in this checkout is later than every release that has recorded fixtures', () => {
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))

  expect(
    Object.keys(COMMITS).filter((release) => isAtLeast(release, version.replace(/-dev$/, ''))),
    `${version} is not after these releases; run: npm run set-version -- X.Y.0-dev`,
  ).toEqual([])
})
