import { expect, it } from 'vitest'
import { gatewayToken, hasToken } from './access.ts'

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

it('gatewayToken refuses a token of under 16 characters without showing it, and takes an empty one for none', () => {
  expect(() => gatewayToken('fifteen-letters\n')).toThrow(/^(?!.*fifteen).*at least 16 characters/)
  expect(gatewayToken('sixteen-letters!\n')).toBe('sixteen-letters!')
  expect([gatewayToken(' '), gatewayToken(undefined)]).toEqual([undefined, undefined])
})
