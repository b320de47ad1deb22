import { expect, it, vi } from 'vitest'
import type { TourCluster } from './tour-cluster.ts'
import { Tour } from './tour.ts'

it('a tour that is stopped while it resumes its campaign gives up 10 s later, if no node is up', async () => {
  let nowMs = 0
  using _ = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  const cluster = {
    hasPaused: true,
    endFault: async () => {},
    async resume() {
      nowMs += 5_000
      if (nowMs === 15_000) void tour.stop()
      throw new Error('node-1 is not up')
    },
  } as unknown as TourCluster
  const onNotice = vi.fn()
  const tour = new Tour({
    cluster,
    unavailable: undefined,
    isAutomatic: false,
    onChange() {},
    onNotice,
  })

  await tour.undoFaults()

  expect(nowMs).toBe(25_000)
  expect(onNotice).toHaveBeenCalledExactlyOnceWith(expect.stringContaining('could not undo'))
})
