import { nodePlatform } from '@troupe/actor'
import { expect, it } from 'vitest'
import { HostGuard } from './host-guard.ts'

it('HostGuard makes performance.now() and nodePlatform() throw, but a platform created earlier can still read the real clock', async () => {
  const reports: Error[] = []
  const real = nodePlatform()
  const now = new Promise<number>((resolve) => {
    real.executor.afterIo(() => resolve(real.clock.monotonicMs()))
  })

  const leave = new HostGuard((error) => reports.push(error)).enter()
  try {
    expect(await now).toBeGreaterThan(0)
    expect(reports).toEqual([])
    expect(() => performance.now()).toThrow('performance.now() was called in a simulation')
    expect(() => nodePlatform()).toThrow('was called in a simulation')
  } finally {
    leave()
  }
})
