import { describe, expect, it } from 'vitest'
import { unknownName } from './unknown-name.ts'

describe('a name that does not exist', () => {
  const known = { minMs: true, maxMs: true, randomFactor: true, criticalLogLevel: true }

  it.each([
    ['min', 'there is no setting min; did you mean minMs?'],
    ['maxms', 'there is no setting maxms; did you mean maxMs?'],
    ['randomFaktor', 'there is no setting randomFaktor; did you mean randomFactor?'],
    [
      'jitter',
      'there is no setting jitter; there are minMs, maxMs, randomFactor, criticalLogLevel',
    ],
  ])('%s is refused with the one that was meant, or with all', (name, text) => {
    expect(unknownName(name, known)).toBe(text)
  })
})
