import { expect, it } from 'vitest'
import { Ledger } from './ledger.ts'

it('Ledger puts at most 1,000 lines in a batch, and the remaining lines in the next batch', () => {
  const ledger = new Ledger({ batch: undefined, lines: [] })
  const line = (site: number, impressions: number, clicks: number) => {
    const counts = { impressions, clicks, spentMicros: 7 * impressions }
    return { day: 1, creativeId: 'box', siteId: `site-${site}`, ...counts }
  }
  for (let site = 0; site < 1_002; site++) ledger.add(line(site, 1, 1))

  expect(ledger.state(1).batch?.lines).toEqual(
    Array.from({ length: 1_000 }, (_, site) => line(site, 1, 1)),
  )
  ledger.add(line(1_001, 2, 0))
  ledger.confirmed(1)
  expect(ledger.state(2)).toEqual({
    batch: { number: 2, lines: [line(1_000, 1, 1), line(1_001, 3, 1)] },
    lines: [],
  })
})
