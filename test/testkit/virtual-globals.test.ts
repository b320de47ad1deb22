import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { Behaviors } from '@troupe/actor'
import { checkSimulation, runSimulation } from '@troupe/testkit/simulator'
import { expect, it } from 'vitest'

const OPTIONS = { nodes: 1, virtualGlobals: true }

it('virtualGlobals derives Math.random, randomUUID and getRandomValues from the seed', async () => {
  const valuesOf = async (seed: number) => {
    const values: unknown[] = []
    await runSimulation(seed, OPTIONS, async () => {
      values.push(
        randomUUID(),
        crypto.randomUUID(),
        Math.random(),
        crypto.getRandomValues(new Uint32Array(2)),
      )
    })
    return values
  }
  const first = await valuesOf(1)
  expect(first[0]).toMatch(/^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/)
  expect(await valuesOf(1)).toEqual(first)
  for (const value of await valuesOf(2)) expect(first).not.toContainEqual(value)
})

it('virtualGlobals runs Date, performance.now and the global timers in virtual time', () =>
  checkSimulation('timers', { ...OPTIONS, seeds: 2 }, async ({ clock }) => {
    const start = Date.now()
    const fired: number[] = []
    const record = () => fired.push(Date.now() - start)
    setImmediate(record)
    setTimeout(record, 10).unref()
    clearTimeout(setTimeout(record, 20))
    const interval = setInterval(record, 40_000)
    expect(await sleep(90_000, 'slept')).toBe('slept')
    clearInterval(interval)
    await clock.advance('1m')
    expect(fired).toEqual([0, 10, 40_000, 80_000])
    expect(new Date().toISOString()).toMatch(/^2026-01-01T00:02/)
    expect(performance.now()).toBe(clock.now)
    await expect(sleep(1, 0, { signal: AbortSignal.abort() })).rejects.toMatchObject({
      name: 'AbortError',
    })
  }))

it('virtualGlobals gives a handler the wall clock of its node, and cancels its timers when the node crashes', () =>
  checkSimulation('crash', { ...OPTIONS, seeds: 1 }, async ({ nodes: [node], clock }) => {
    const years: number[] = []
    const ticking = Behaviors.receive(async () => {
      await sleep(1)
      setInterval(() => years.push(new Date().getUTCFullYear()), 1_000)
      return Behaviors.same
    })
    node.jumpWall(-86_400_000)
    node.system.systemActorOf(ticking, 'ticking').tell('start')
    await clock.advance('2.5s')
    node.crash()
    await clock.advance('5s')
    expect(years).toEqual([2025, 2025])
  }))

it('checkSimulation reports the failing seed with a replay hint that does not depend on a particular test runner', async () => {
  const check = checkSimulation('fails', { nodes: 1, shrinkRunsMax: 0 }, async ({ seed }) => {
    if (seed === 2) throw new Error('wrong total')
  })
  await expect(check).rejects.toThrow(
    'seed 2 fails: wrong total\nreplay: run this test with TROUPE_SEED=2',
  )
})
