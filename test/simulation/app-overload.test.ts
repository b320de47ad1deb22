import { expect, it } from 'vitest'
import { simulateOverload } from './app-overload.ts'

it('under bursts and faults, an overloaded app applies each confirmed call once and never applies a refused call', async () => {
  const reached = await simulateOverload({ seeds: 6 })
  // One seed alone need not reach every situation.
  if ((process.env['TROUPE_SEED'] ?? process.env['TROUPE_REPLAY']) !== undefined) return
  const situations = [
    'confirmed',
    'OVERLOADED',
    'evictions',
    'postponed sends',
    'shed: budget',
    'shed: deadline',
    'shed: hangup',
  ]

  expect(situations.filter((name) => !reached[name])).toEqual([])
})
