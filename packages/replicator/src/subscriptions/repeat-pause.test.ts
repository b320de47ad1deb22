import { expect, it } from 'vitest'
import { RepeatPause } from './repeat-pause.ts'

/** `v`: a failure on the value. `o`: another failure. `_`: the first after three quiet minutes, on the value. */
it.each([
  ['ooo', [0, 0, 0]],
  ['vvvvvv', [0, 1, 4, 16, 60, 60]],
  ['vvovv', [0, 1, 0, 0, 1]],
  ['vvv_v', [0, 1, 4, 0, 1]],
])('after the restarts %s, pauses for %j seconds', (restarts, expected) => {
  const pause = new RepeatPause()
  let now = 0
  const pauses = restarts
    .split('')
    .map(
      (cause) => pause.restarted(cause !== 'o', (now += cause === '_' ? 180_000 : 60_000)) / 1_000,
    )

  expect(pauses).toEqual(expected)
})
