import { expect, it } from 'vitest'
import { RemovalMemory } from './removal-memory.ts'

const DAY = 86_400_000

it('RemovalMemory.forgottenBefore is 0 until the tombstone retention period has passed, and then the current time minus that period', () => {
  const memory = new RemovalMemory(DAY, 10 * DAY)

  expect(memory.forgottenBefore(10.9 * DAY)).toBe(0)
  expect(memory.forgottenBefore(13 * DAY)).toBe(12 * DAY)
})

it('RemovalMemory.forgottenBefore returns the latest tombstone cutoff inherited from a loaded store or from other nodes', () => {
  const memory = new RemovalMemory(DAY, 10 * DAY)
  memory.inheritFromStore(3 * DAY)
  expect(memory.forgottenBefore(10.5 * DAY)).toBe(2 * DAY)
  memory.inherit(5 * DAY)
  memory.inherit(4 * DAY)

  expect(memory.forgottenBefore(10.5 * DAY)).toBe(5 * DAY)
})
