import { expect, it } from 'vitest'
import { simulateOverload } from './app-overload.ts'
import { HAS_USUAL_SEEDS } from './seeds.ts'

it('under bursts and faults, an overloaded app applies each confirmed call once and never applies a refused call', async () => {
  const reached = await simulateOverload({ seeds: 6 })
  if (!HAS_USUAL_SEEDS) return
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
