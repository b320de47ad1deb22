import { expect, it } from 'vitest'
import { waitWithin } from './wait.ts'

const NEVER = { what: 'a lease', read: () => 0, isMet: Boolean, show: () => 'no lease' }

it('a wait that times out names its condition and its last observation', async () => {
  await expect(waitWithin(0)(NEVER)).rejects.toThrow(/^waited .* for a lease; last saw: no lease$/)
})

it('a wait gives up as soon as an obstacle appears', async () => {
  const obstacles = [undefined, 'node-2 is isolated']

  await expect(waitWithin(3_600_000, () => obstacles.shift())(NEVER)).rejects.toThrow(
    'stopped waiting for a lease: node-2 is isolated',
  )
})
