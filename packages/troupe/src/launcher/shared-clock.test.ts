import { expect, it } from 'vitest'
import { firstGrant, nextGrant, SLICE_MS, timeOf } from './shared-clock.ts'

it('the debugging clock that nodes share pauses while a node stops reporting its time, and later catches up', () => {
  const running = nextGrant(firstGrant(0), 0, [{ at: 0, isIdle: true }])
  expect(timeOf(running, 30)).toBe(30)

  const stopped = nextGrant(running, 60_000, [{ at: 0, isIdle: true }])
  expect([timeOf(stopped, 90_000), stopped.caughtUpMs]).toEqual([SLICE_MS, 0])

  const resumed = nextGrant(stopped, 90_000, [{ at: SLICE_MS, isIdle: false }])
  const busy = nextGrant(resumed, 90_010, [{ at: SLICE_MS, isIdle: false }])
  expect([timeOf(busy, 90_020), busy.caughtUpMs]).toEqual([SLICE_MS + 20, 0])

  const idle = nextGrant(busy, 90_020, [{ at: SLICE_MS, isIdle: true }])
  expect(timeOf(idle, 90_030) + idle.caughtUpMs).toBe(90_030)
})
