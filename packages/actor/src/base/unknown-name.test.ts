import { describe, expect, it } from 'vitest'
import { unknownOptionText } from './unknown-name.ts'

describe('unknownOptionText', () => {
  const known = { minMs: true, maxMs: true, randomFactor: true, criticalLogLevel: true }

  it.each([
    ['min', 'there is no setting min; did you mean minMs?'],
    ['maxms', 'there is no setting maxms; did you mean maxMs?'],
    ['randomFaktor', 'there is no setting randomFaktor; did you mean randomFactor?'],
    [
      'jitter',
      'there is no setting jitter; there are minMs, maxMs, randomFactor, criticalLogLevel',
    ],
  ])(
    'suggests a similarly named setting, or lists all settings if none is similar (unknown name: %s)',
    (name, text) => {
      expect(unknownOptionText(name, known)).toBe(text)
    },
  )
})
