import * as fc from 'fast-check'
import { runInNewContext } from 'node:vm'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { dateOf, dateText } from './date-text.ts'

describe('dateText', () => {
  it('returns what toJSON does, and dateOf reverses it', async () => {
    const usual = fc.date({ min: new Date('0990-01-01'), max: new Date('+010010-01-01') })
    const examples = [
      '0999-12-31T23:59:59.999Z',
      '1000-01-01T00:00:00.000Z',
      '1969-12-31T23:59:59.009Z',
      '2024-02-29T09:10:09.099Z',
      '9999-12-31T23:59:59.999Z',
      '+010000-01-01T00:00:00.000Z',
      'invalid',
    ].map((text): [Date] => [new Date(text)])

    await fc.assert(
      fc.asyncProperty(fc.oneof(usual, fc.date()), async (date) => {
        expect(dateText(date)).toBe(date.toJSON())
        expect(dateOf(dateText(date)).getTime()).toBe(date.getTime())
      }),
      { seed: 1, numRuns: 2_000, examples },
    )
  })

  it('formats a Date from another V8 context', () => {
    expect(dateText(runInNewContext('new Date(5)') as Date)).toBe('1970-01-01T00:00:00.005Z')
  })

  it.each(['toJSON', 'toISOString'] as const)(
    'uses a %s that the program has replaced, on one Date or on all, before or after the import',
    async (method) => {
      const own = Object.defineProperty(new Date(0), method, { value: () => 'own' })
      expect(dateText(own)).toBe('own')

      const replaced = vi.spyOn(Date.prototype, method).mockReturnValue('replaced')
      onTestFinished(() => replaced.mockRestore())
      vi.resetModules()
      const later = await import('./date-text.ts')

      expect([dateText(new Date(0)), later.dateText(new Date(0))]).toEqual(['replaced', 'replaced'])
    },
  )
})

describe('dateOf', () => {
  it.each(['soon', '', '+275761-01-01T00:00:00.000Z', undefined, {}])('throws for %j', (text) => {
    expect(() => dateOf(text as string)).toThrow(RangeError)
  })
})
