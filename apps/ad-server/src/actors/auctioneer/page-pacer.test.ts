import { expect, it } from 'vitest'
import { PagePacer } from './page-pacer.ts'

it.each([
  { views: 3, tookMs: 50, pauseMs: 0 },
  { views: 150, tookMs: 10, pauseMs: 100 },
  { views: 150, tookMs: 50, pauseMs: 500 },
  { views: 150, tookMs: 9_000, pauseMs: 2_000 },
])('pauses once for $pauseMs ms after $views new prices in $tookMs ms', (each) => {
  const pacer = new PagePacer()
  pacer.written(each.views, 1_000)

  expect(pacer.needsPause).toBe(each.pauseMs > 0)
  expect(pacer.takePauseMs(1_000 + each.tookMs)).toBe(each.pauseMs)
  expect(pacer.needsPause).toBe(false)
})
