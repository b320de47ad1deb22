import { expect, it } from 'vitest'
import { isFirstUse, usedBeacons } from './used-beacons.ts'

it('isFirstUse returns true on the first check of each of 30,000 beacon ids, and false on the second', () => {
  const { impression, click } = usedBeacons()
  const ids = Array.from({ length: 30_000 }, (_, i) => `node.${i}.0`)
  const otherThread = new Int32Array(impression.buffer)

  expect(ids.filter((id) => !isFirstUse(impression, id))).toEqual([])
  expect(ids.filter((id) => isFirstUse(otherThread, id))).toEqual([])
  expect(isFirstUse(click, 'node.1.0')).toBe(true)
})

it("isFirstUse returns true once for a new beacon id, even when the id's hash bucket is full", () => {
  const { click } = usedBeacons()
  click.fill(7)

  expect([isFirstUse(click, 'a'), isFirstUse(click, 'a')]).toEqual([true, false])
})
