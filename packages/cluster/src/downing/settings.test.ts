import { describe, expect, it } from 'vitest'
import { clusterSettings } from '../settings.ts'
import {
  downingFingerprint,
  downingRules,
  type DowningSettings,
  removalMarginMs,
} from './settings.ts'

describe('downing settings', () => {
  it("default to the KeepMajority strategy and to the cluster's stableAfterMs", () => {
    expect(downingRules({}, 20_000)).toMatchObject({
      strategy: 'KeepMajority',
      stableAfterMs: 20_000,
      downAllWhenUnstableMs: 15_000,
      downIfAlone: true,
    })
    expect(downingRules({}, 3_000).downAllWhenUnstableMs).toBe(4_000)
  })

  it("provide the cluster's stableAfterMs when downing.stableAfterMs is set", () => {
    expect(clusterSettings({ downing: { stableAfterMs: 7_000 } }).stableAfterMs).toBe(7_000)
    expect(clusterSettings({ stableAfterMs: 9_000, downing: {} }).stableAfterMs).toBe(9_000)
  })

  it.each<[string, DowningSettings]>([
    ['an unknown strategy', { strategy: 'KeepAll' as never }],
    ['StaticQuorum without a quorumSize', { strategy: 'StaticQuorum' }],
    ['a fractional quorumSize', { strategy: 'StaticQuorum', quorumSize: 1.5 }],
    ['LeaseMajority without a lease', { strategy: 'LeaseMajority' }],
    ['an empty role', { role: '' }],
    ['a stableAfterMs of 0', { stableAfterMs: 0 }],
    ['a negative downAllWhenUnstableMs', { downAllWhenUnstableMs: -1 }],
    ['a leaseTimeoutMs of NaN', { leaseTimeoutMs: NaN }],
  ])('are rejected with INVALID_SETTING if invalid: %s', (_, downing) => {
    expect(() => clusterSettings({ downing })).toThrow(
      expect.objectContaining({ code: 'INVALID_SETTING' }),
    )
  })

  it('make removalMarginMs() return stableAfterMs, or 0 for the Manual strategy', () => {
    expect(removalMarginMs(downingRules({}, 20_000))).toBe(20_000)
    expect(removalMarginMs(downingRules({ strategy: 'Manual' }, 20_000))).toBe(0)
  })

  it('have a fingerprint that includes only the options used by the chosen strategy', () => {
    const text = (settings: DowningSettings): string =>
      downingFingerprint(downingRules(settings, 20_000))

    expect(text({})).toBe('KeepMajority, stable after 20000 ms')
    expect(text({ strategy: 'StaticQuorum', quorumSize: 3, role: 'core' })).toBe(
      'StaticQuorum, quorum 3, role core, stable after 20000 ms',
    )
    expect(text({ downIfAlone: false })).toBe(text({}))
    expect(text({ strategy: 'KeepOldest', downIfAlone: false })).not.toBe(
      text({ strategy: 'KeepOldest' }),
    )
  })
})
