import { Crowd } from '../simulation/membership-crowd.ts'
import type { BenchCase, Suite } from './harness/bench-case.ts'
import { verify } from './harness/measure.ts'

/** What the membership of very many nodes costs: all of them in this process, without actors and links. */
export const suite: Suite = ({ quick }) => {
  const nodes = quick ? 100 : 1_000
  return [steady(nodes), joining(nodes)]
}

function steady(nodes: number): BenchCase {
  let crowd: Crowd | undefined
  return {
    name: `membership-${nodes}, steady`,
    unit: 'ms/virtual-s',
    open: () => void (crowd = formed(nodes)),
    ours: () =>
      crowd === undefined ? 0 : cpuMsPerVirtualSecond(crowd, () => crowd?.advance(5_000)),
  }
}

function joining(nodes: number): BenchCase {
  return {
    name: `membership-${nodes}, 10 % join`,
    unit: 'ms/virtual-s',
    ours: () => {
      const crowd = formed(nodes)
      crowd.start(nodes / 10)
      const figure = cpuMsPerVirtualSecond(crowd, () =>
        crowd.until(() => crowd.isConverged(), 60_000),
      )
      verify('a converged crowd', Number(crowd.isConverged()), 1)
      return figure
    },
  }
}

function formed(nodes: number): Crowd {
  const crowd = new Crowd({ seed: 1 })
  crowd.start(nodes)
  crowd.until(() => crowd.isConverged(), 180_000)
  crowd.advance(20_000)
  return crowd
}

function cpuMsPerVirtualSecond(crowd: Crowd, run: () => unknown): number {
  const start = crowd.now
  const before = process.cpuUsage()
  run()
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1_000 / ((crowd.now - start) / 1_000)
}
