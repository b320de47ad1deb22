import { expect, it } from 'vitest'
// @ts-expect-error the scripts have no types
import { NEEDS, unexcused } from '../../scripts/lib/skips.mjs'

const NAMESPACES = 'test/processes/cluster/private-net.long.test.ts > three processes > heal'
const POSTGRES = 'test/processes/stores/postgres-store.test.ts > PostgreSQL > opens'

it.each([
  ['meets all requirements', true, [NAMESPACES, POSTGRES]],
  ['lacks a feature that cannot be installed', false, [POSTGRES]],
])(
  'CI accepts a skipped test only if the test needs a feature that cannot be installed, such as user namespaces (case: the host %s)',
  (_, isMet, expected) => {
    const needs = NEEDS.map((need: object) => ({ ...need, isMet: () => isMet }))
    expect(unexcused([NAMESPACES, POSTGRES], needs)).toEqual(expected)
  },
)
