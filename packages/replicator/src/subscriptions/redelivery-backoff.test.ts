import { expect, it } from 'vitest'
import { RedeliveryBackoff } from './redelivery-backoff.ts'

/** `v`: a failure on the value. `o`: another failure. `_`: a failure on a change, 2 s after the last repeat. */
it.each([
  ['ooo', [0, 0, 0]],
  ['vvvvvv', [0, 1, 4, 16, 60, 60]],
  ['vvovv', [0, 1, 0, 0, 1]],
  ['v___', [0, 0, 0, 0]],
  ['vvv_v', [0, 1, 4, 0, 1]],
])(
  'RedeliveryBackoff delays redelivery only while a subscriber keeps failing on the same value (failure pattern %s, pauses in seconds %j)',
  (restarts, expected) => {
    const pause = new RedeliveryBackoff()
    let now = 0
    const pauses = restarts.split('').map((cause) => {
      const pauseMs = pause.nextDelayMs(cause !== 'o', (now += cause === '_' ? 2_000 : 10))
      now += pauseMs
      return pauseMs / 1_000
    })

    expect(pauses).toEqual(expected)
  },
)
