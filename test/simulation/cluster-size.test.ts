import { expect, it } from 'vitest'
import { appFailoverMs } from './cluster-size.ts'

it.each([
  ['the arbiter', 6, true],
  ['seed nodes', 48, false],
])(
  'an app with %s fails over in about %i s of virtual time, as the README says',
  async (_, seconds, hasArbiter) => {
    expect(Math.abs((await appFailoverMs(1, hasArbiter)) / 1_000 - seconds)).toBeLessThan(1.5)
  },
)
