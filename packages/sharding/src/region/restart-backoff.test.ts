import { describe, expect, it } from 'vitest'
import { RestartBackoff } from './restart-backoff.ts'

describe('RestartBackoff', () => {
  // Each failed start is [time, waiting tells].
  // prettier-ignore
  it.each<[string, [number, number][], number[]]>([
    ["at their fifth failed start", [[0, 3], [250, 3], [500, 3], [750, 3], [1_000, 3]], [0, 0, 0, 0, 3]],
    ["counting failed starts separately for later messages", [[0, 3], [250, 5], [500, 5], [750, 6], [1_000, 6], [1_250, 3]], [0, 0, 0, 0, 3, 2]],
    ["only after a second if the starts fail in quick succession", [[0, 1], [1, 1], [2, 1], [3, 1], [4, 1], [999, 1], [1_000, 1]], [0, 0, 0, 0, 0, 0, 1]],
    ["only after five starts even if each start is slow", [[0, 1], [5_000, 1], [10_000, 1], [15_000, 1], [20_000, 1]], [0, 0, 0, 0, 1]],
  ])("decides when to drop the messages that wait for an entity that fails to start: %s", (_, starts, givenUp) => {
    const restarts = new RestartBackoff()
    expect(starts.map(([now, tells]) => restarts.recordFailedStart(tells, now))).toEqual(givenUp)
    expect(restarts.delayMs).toBe(250)
  })

  it('resets the count of failed starts once the entity has consumed a message', () => {
    const restarts = new RestartBackoff()
    for (const now of [0, 250, 500, 750]) restarts.recordFailedStart(3, now)
    restarts.recordFailure(2)
    expect(restarts.recordFailedStart(2, 1_000)).toBe(0)
  })

  // Each failure is [inherited messages, messages left].
  // prettier-ignore
  it.each<[string, [number, number][], number[]]>([
    ['no pause while the backlog shrinks', [[9, 8], [8, 7], [7, 6], [6, 5], [5, 4]], [0, 0, 0, 0, 0]],
    ['a growing pause while the backlog does not shrink', [[1, 1], [1, 1], [1, 1], [1, 1], [1, 1], [9, 8]], [0, 0, 0, 10, 20, 0]],
    ['a pause in proportion to a long backlog', [[50_001, 50_000]], [50]],
  ])("chooses the pause before a failed entity restarts, based on the entity's backlog of messages: %s", (_, failures, pauses) => {
    const restarts = new RestartBackoff()
    const pause = ([inherited, left]: [number, number]) => {
      restarts.inheritedCount = inherited
      restarts.recordFailure(left)
      return restarts.delayMs
    }
    expect(failures.map(pause)).toEqual(pauses)
  })
})
