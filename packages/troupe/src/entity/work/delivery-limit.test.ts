import { expect, it } from 'vitest'
import type { Batch } from '../../record/work/outbox.ts'
import { DeliveryLimit } from './delivery-limit.ts'

const batch = (type: string, id: string): Batch => ({
  type,
  id,
  sends: [{ callId: 'c', method: 'put', args: '[]' }],
  isInherited: false,
  isSetup: false,
})

it('DeliveryLimit lets sends to one stalled entity type use only half of the byte limit', () => {
  const limit = new DeliveryLimit(1e7)
  for (let id = 0; limit.acquire(batch('sink', `${id}`), 0) === 0;) id++

  expect(limit.bytes / 1e7).toBeCloseTo(0.5)
  expect([0, 30_000, 600_000].map((now) => limit.acquire(batch('sink', 'a'), now))).toEqual([
    1_000, 30_000, 120_000,
  ])
  expect(['a', 'b'].map((id) => limit.acquire(batch('mail', id), 0))).toEqual([0, 0])
})

it("DeliveryLimit returns the short one-second retry delay when only one of an entity type's many pending sends is stalled", () => {
  const limit = new DeliveryLimit(1e7)
  limit.acquire(batch('inbox', 'busy'), 0)
  for (let id = 0; limit.acquire(batch('inbox', `${id}`), 120_000) === 0;) id++

  expect(limit.acquire(batch('inbox', 'a'), 120_000)).toBe(1_000)
})

it('DeliveryLimit spreads the retries of a backlog of over 4,000 batches, without delaying other entity types', () => {
  const limit = new DeliveryLimit(1)
  for (const type of ['inbox', 'mail']) limit.acquire(batch(type, 'first'), 0)
  const delays = Array.from({ length: 40_000 }, (_, id) =>
    limit.acquire(batch('inbox', `${id}`), 0),
  )

  expect([0, 3_999, 7_999, 39_999].map((i) => delays[i])).toEqual([1_000, 1_000, 2_000, 10_000])
  expect(limit.acquire(batch('mail', 'a'), 0)).toBe(1_000)
})
