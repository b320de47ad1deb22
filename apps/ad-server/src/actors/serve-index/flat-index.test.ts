import { describe, expect, it } from 'vitest'
import { FlatIndex } from './flat-index.ts'
import type { ServeView } from '../../shared/serve-view.ts'

function view(creativeId: string): ServeView {
  return {
    creativeId,
    campaignId: 'shoes|spring',
    advertiserId: 'shoes',
    campaignEpoch: 1,
    assetUrl: '/a.svg',
    mime: 'image/svg+xml',
    width: 300,
    height: 250,
    category: 'sport',
    cpmMicros: 2_000_000,
    floorMicros: 0,
    categoryScore: 0.5,
    ctrStats: { impressions: 0, clicks: 0 },
    landingUrl: '/l',
    expiresAtMs: 1_000,
    version: 1,
  }
}

function indexWith(...views: readonly ServeView[]): FlatIndex {
  const index = new FlatIndex()
  for (const each of views) index.set('s|top', each.creativeId, each)
  return index
}

describe('FlatIndex', () => {
  it('returns all entries of an ad slot in one array', () => {
    const index = indexWith(view('a'), view('b'))

    expect(index.read('s', 'top')).toEqual([view('a'), view('b')])
    expect(index.size).toBe(2)
  })

  it("replaces a creative's entry when the same creative is set again in the same ad slot", () => {
    const index = indexWith(view('a'), view('b'), { ...view('a'), cpmMicros: 3_000_000 })

    expect(index.read('s', 'top')).toMatchObject([{ cpmMicros: 3_000_000 }, view('b')])
  })

  it("returns the same array instance for an ad slot until that slot's entries change", () => {
    const a = view('a')
    const index = indexWith(a)
    const before = index.read('s', 'top')

    index.set('s|top', 'a', a)
    index.set('s|top', 'unknown', undefined)
    expect(index.read('s', 'top')).toBe(before)

    index.set('s|top', 'b', view('b'))
    expect([before.length, index.read('s', 'top').length]).toEqual([1, 2])
  })

  it('removes an ad slot when its last entry is removed', () => {
    const index = indexWith(view('a'))
    index.set('s|top', 'a', undefined)

    expect([index.size, index.namespaces()]).toEqual([0, []])
  })

  it('lists the ad slots of one site or of all sites', () => {
    const index = indexWith(view('a'))
    index.set('s|bottom', 'a', view('a'))
    index.set('s2|top', 'a', view('a'))

    expect(index.namespaces('s')).toEqual(['s|top', 's|bottom'])
    expect(index.namespaces()).toHaveLength(3)
  })

  it('counts the entries of each campaign', () => {
    const index = indexWith(view('a'), view('b'), { ...view('c'), campaignId: 'hats|fall' })
    expect(Object.fromEntries(index.campaigns)).toEqual({ 'shoes|spring': 2, 'hats|fall': 1 })

    index.set('s|top', 'b', undefined)
    index.set('s|top', 'a', { ...view('a'), campaignId: 'hats|fall' })

    expect(Object.fromEntries(index.campaigns)).toEqual({ 'hats|fall': 2 })
  })
})
