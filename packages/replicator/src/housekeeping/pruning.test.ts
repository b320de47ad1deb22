import { expect, it, vi } from 'vitest'
import { Pruning, type PruningHost } from './pruning.ts'

const LEADS = { leads: true, isQuiet: true }

function fixture(forgetAfterMs = 0) {
  const arrived = { is: false }
  const host = {
    takeOver: vi.fn<PruningHost['takeOver']>(() => new Map([['views', 7]])),
    hasArrived: vi.fn<PruningHost['hasArrived']>(() => arrived.is),
    forget: vi.fn<PruningHost['forget']>(),
  }
  const pruning = new Pruning(host, { pruneAfterMs: 300, forgetAfterMs })
  pruning.tick(0, LEADS)
  pruning.removed('old')
  return { pruning, host, arrived }
}

it('takes over what a removed replica wrote once that has spread, and drops its name once all know', () => {
  const { pruning, host, arrived } = fixture()
  pruning.tick(299, LEADS)
  expect(host.takeOver).not.toHaveBeenCalled()
  pruning.tick(300, LEADS)
  pruning.tick(301, LEADS)
  expect(host.takeOver.mock.calls).toEqual([['old']])
  expect(host.forget).not.toHaveBeenCalled()
  arrived.is = true
  pruning.tick(302, LEADS)

  expect(host.forget.mock.calls).toEqual([[['old']]])
})

it('counts only the time in which all could be reached', () => {
  const { pruning, host } = fixture()
  pruning.tick(200, { leads: true, isQuiet: false })
  pruning.tick(499, LEADS)
  expect(host.takeOver).not.toHaveBeenCalled()
  pruning.tick(500, LEADS)

  expect(host.takeOver).toHaveBeenCalledOnce()
})

it('is the business of whoever leads, who may have changed', () => {
  const { pruning, host } = fixture()
  pruning.tick(300, { leads: false, isQuiet: true })
  expect(host.takeOver).not.toHaveBeenCalled()
  pruning.tick(310, LEADS)

  expect(host.takeOver).toHaveBeenCalledOnce()
})

it('keeps names as long as a store may bring them back', () => {
  const { pruning, host, arrived } = fixture(1_000)
  arrived.is = true
  for (const now of [300, 600, 999]) pruning.tick(now, LEADS)
  expect(host.forget).not.toHaveBeenCalled()
  pruning.tick(1_000, LEADS)

  expect(host.forget).toHaveBeenCalledOnce()
})

it('tells a few times, and then has forgotten itself', () => {
  const { pruning, host, arrived } = fixture()
  arrived.is = true
  for (let now = 300; now < 400; now += 10) pruning.tick(now, LEADS)

  expect(host.forget).toHaveBeenCalledTimes(5)
})
