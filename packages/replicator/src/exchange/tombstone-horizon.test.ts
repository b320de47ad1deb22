import { expect, it } from 'vitest'
import { TombstoneHorizon } from './tombstone-horizon.ts'

const DAY = 86_400_000

it('TombstoneHorizon.forgottenBefore is 0 until the tombstone retention period has passed, and then the current time minus that period', () => {
  const memory = new TombstoneHorizon(DAY, 10 * DAY)

  expect(memory.forgottenBefore(10.9 * DAY)).toBe(0)
  expect(memory.forgottenBefore(13 * DAY)).toBe(12 * DAY)
})

it('TombstoneHorizon.forgottenBefore returns the latest tombstone cutoff inherited from a loaded store or from other nodes', () => {
  const memory = new TombstoneHorizon(DAY, 10 * DAY)
  memory.raiseForStoredCopy(3 * DAY)
  expect(memory.forgottenBefore(10.5 * DAY)).toBe(2 * DAY)
  memory.raiseTo(5 * DAY)
  memory.raiseTo(4 * DAY)

  expect(memory.forgottenBefore(10.5 * DAY)).toBe(5 * DAY)
})
