import { describe, expect, it } from 'vitest'
import type { CampaignData, CreativeData } from '../../catalog/catalog-data.ts'
import { creativeImage } from './creative-image.ts'
import { encodePageEvent } from '../../demo/page/page-event.ts'

const creative: CreativeData = {
  creativeId: 'lamp-top-bold',
  assetUrl: '/creatives/lamp-top-bold.svg',
  mime: 'image/svg+xml',
  width: 728,
  height: 90,
  landingUrl: 'https://lamp.example/',
  clickRate: 0.01,
}
const campaign = (campaignId: string): CampaignData => ({
  campaignId,
  advertiserId: 'exchange-2',
  status: 'Active',
  maxCpmMicros: 1_000,
  dailyBudgetMicros: 1,
  categories: [],
  siteAllowlist: [],
  creatives: [creative],
})

describe('creativeImage', () => {
  it("returns an SVG of the creative's size that shows the campaign name", () => {
    const image = creativeImage(campaign('desk-lamp'), creative)

    expect(image).toContain('viewBox="0 0 728 90"')
    expect(image).toContain('>desk lamp</text>')
  })

  it('escapes markup in the campaign name', () => {
    const image = creativeImage(campaign('"><script>x</script>'), creative)

    expect(image).not.toContain('<script')
    expect(image).toContain('&#34;&#62;&#60;script&#62;')
  })
})

describe('encodePageEvent', () => {
  it("encodes a server-sent event with one data line, even if the event's fields contain line breaks", () => {
    const event = { title: 'a\nb', source: '', speed: 1, notices: ['c\r\n\r\nd'], phase: 'running' }
    const text = encodePageEvent(event as unknown as Parameters<typeof encodePageEvent>[0])

    expect(text.split('\n')).toHaveLength(4)
    expect(text.startsWith('event: summary\ndata: {"title":"a\\nb"')).toBe(true)
  })
})
