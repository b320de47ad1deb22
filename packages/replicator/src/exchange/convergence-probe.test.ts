import { expect, it } from 'vitest'
import { ConvergenceProbe } from './convergence-probe.ts'

/** A probe every ten seconds that has been told the time up to `now`, a second at a time. */
function probeAt() {
  const writes: ((isEverywhere: boolean) => void)[] = []
  let time = 0
  const probe = new ConvergenceProbe(
    (done) => writes.push(done),
    () => time,
    10_000,
  )
  const until = (now: number): void => {
    for (; time < now; time += Math.min(1_000, now - time)) probe.tick()
  }
  return { probe, writes, until }
}

it('ConvergenceProbe.lagMs is the duration of the last probe write, or the age of a pending write if that is greater', () => {
  const { probe, writes, until } = probeAt()
  until(10_000)
  expect(writes).toHaveLength(0)
  expect(probe.lagMs).toBeUndefined()
  until(10_007)
  writes[0]?.(true)
  expect(probe.lagMs).toBe(7)

  until(20_010)
  expect(writes).toHaveLength(2)
  expect(probe.lagMs).toBe(7)
  until(25_007)
  expect(writes).toHaveLength(2)
  expect(probe.lagMs).toBe(5_000)
})

it('ConvergenceProbe retries a write that did not reach all nodes, and measures the lag from the first attempt', () => {
  const { probe, writes, until } = probeAt()
  until(15_000)
  writes[0]?.(false)
  until(16_500)
  expect(writes).toHaveLength(2)
  writes[1]?.(true)
  expect(probe.lagMs).toBe(6_500)

  until(21_000)
  writes[2]?.(true)
  expect(probe.lagMs).toBeLessThan(1_000)
})
