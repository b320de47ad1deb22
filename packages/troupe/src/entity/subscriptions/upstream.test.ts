import { expect, it } from 'vitest'
import { RENEW_MS, TICK_MS, type Update } from '../../record/feed-protocol.ts'
import { Upstream } from './upstream.ts'

it('feeds that begin together each renew once in a period, spread over its ticks', () => {
  let count = 0
  const upstreams = Array.from({ length: 200 }, () => new Upstream(() => ++count))
  const renewals: number[] = []

  for (let now = 0; now <= 2 * RENEW_MS; now += TICK_MS) {
    const renewed = upstreams.filter((upstream) => {
      const number = upstream.request(now)?.number
      if (number !== undefined) upstream.receive({ number, seen: number } as Update, now)
      return number !== undefined
    })
    if (now > 0) renewals.push(renewed.length)
  }

  expect(renewals.reduce((a, b) => a + b)).toBe(2 * 200)
  expect(Math.max(...renewals)).toBeLessThan(15)
})
