import { expect, it } from 'vitest'
// @ts-expect-error the scripts have no types
import { NEEDS, unexcused } from '../../scripts/lib/skips.mjs'
import { sourcesIn } from './repository.ts'

const NAMESPACES = 'test/processes/cluster/private-net.long.test.ts > three processes > heal'
const POSTGRES = 'test/processes/stores/postgres-store.test.ts > PostgreSQL > opens'

it.each([
  ['meets all requirements', true, [NAMESPACES, POSTGRES]],
  ['lacks a feature that cannot be installed', false, [POSTGRES]],
])(
  'CI excuses a skipped test only if the host lacks an uninstallable feature that the test needs (the host %s)',
  (_, isMet, expected) => {
    const needs = NEEDS.map((need: object) => ({ ...need, isMet: () => isMet }))
    expect(unexcused([NAMESPACES, POSTGRES], needs)).toEqual(expected)
  },
)

it('each skip pattern in scripts/lib/skips.mjs matches an existing test file and text in that file', () => {
  const files = sourcesIn(['packages', 'test'])
  const patterns: RegExp[] = NEEDS.flatMap(({ tests }: { tests: RegExp[] }) => tests)
  const stale = patterns.filter(({ source }) => {
    const [file, title] = source.split(' > ').map((part) => new RegExp(part))
    return !files.some(({ path, text }) => file!.test(path) && title!.test(text))
  })
  expect(
    stale,
    'These patterns match no test; update or remove them in scripts/lib/skips.mjs',
  ).toEqual([])
})
