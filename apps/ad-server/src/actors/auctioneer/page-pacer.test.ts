import { expect, it } from 'vitest'
import { PagePacer } from './page-pacer.ts'

it.each([
  { views: 3, tookMs: 50, pauseMs: 0 },
  { views: 150, tookMs: 10, pauseMs: 100 },
  { views: 150, tookMs: 50, pauseMs: 500 },
  { views: 150, tookMs: 9_000, pauseMs: 2_000 },
])('pauses once for $pauseMs ms after $views new prices in $tookMs ms', (each) => {
  const pacer = new PagePacer()
  pacer.pageReached(each.views, 0)
  pacer.passEnded()
  pacer.pageReached(each.views, 1_000)

  expect(pacer.needsPause).toBe(each.pauseMs > 0)
  expect(pacer.takePauseMs(1_000 + each.tookMs)).toBe(each.pauseMs)
  expect(pacer.needsPause).toBe(false)
})

it('defers many prices to a second pass, and makes no pause in the first', () => {
  const pacer = new PagePacer()

  expect([pacer.pageReached(150, 0), pacer.pageReached(3, 0)]).toEqual(['Defer', 'Write'])
  expect([pacer.needsPause, pacer.passEnded()]).toEqual([false, 'Repeat'])
  expect([pacer.pageReached(150, 0), pacer.passEnded()]).toEqual(['Write', 'Done'])
})

it('writes the prices after five minutes if no auction reaches its second pass, and then defers again', () => {
  const pacer = new PagePacer()
  const decisions = [0, 4, 5, 6].map((minute) => {
    pacer.auctionStarted()
    const decision = pacer.pageReached(150, minute * 60_000)
    pacer.passEnded()
    return decision
  })

  expect(decisions).toEqual(['Defer', 'Defer', 'Write', 'Defer'])
})
