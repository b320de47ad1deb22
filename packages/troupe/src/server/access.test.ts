import { expect, it } from 'vitest'
import { hasToken } from './access.ts'

it.each([
  ['Bearer secret', true],
  ['bearer  secret', true],
  ['Bearer secreT', false],
  ['Bearer secre', false],
  ['Bearer secrets', false],
  ['Bearer secreé', false],
  ['Bearer ', false],
  [undefined, false],
])(
  'hasToken accepts only a Bearer header with the exact token (header: %j, accepted: %j)',
  (header, isAccepted) => {
    expect(hasToken(header, 'secret')).toBe(isAccepted)
  },
)
