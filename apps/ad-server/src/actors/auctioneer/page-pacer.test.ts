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

it('writes every eleventh page without a pause if no auction reaches its second pass', () => {
  const pacer = new PagePacer()
  const written = Array.from({ length: 25 }, (_, i) => i + 1).filter(() => {
    pacer.auctionStarted()
    const decision = pacer.pageReached(150, 0)
    pacer.passEnded()
    return decision === 'Write'
  })

  expect([written, pacer.needsPause]).toEqual([[11, 22], false])
})
