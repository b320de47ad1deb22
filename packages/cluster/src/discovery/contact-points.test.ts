import { describe, expect, it } from 'vitest'
import { ContactPoints } from './contact-points.ts'
import { Discovery } from './discovery.ts'

describe('ContactPoints', () => {
  const points = () => new ContactPoints({ requiredContactPoints: 2, stableMs: 5_000 })

  it('returns the discovered addresses as sorted seeds once they have been unchanged for stableMs', () => {
    const contacts = points()
    expect(contacts.onLookupResult(['b:1', 'a:1'], 0)).toBe(undefined)
    expect(contacts.onLookupResult(['a:1', 'b:1', 'a:1'], 4_999)).toBe(undefined)
    expect(contacts.onLookupResult(['b:1', 'a:1'], 5_000)).toEqual(['a:1', 'b:1'])
  })

  it('restarts the stableMs wait when the discovered addresses change', () => {
    const contacts = points()
    contacts.onLookupResult(['a:1', 'b:1'], 0)
    expect(contacts.onLookupResult(['a:1', 'b:1', 'c:1'], 4_000)).toBe(undefined)
    expect(contacts.onLookupResult(['a:1', 'b:1', 'c:1'], 8_999)).toBe(undefined)
    expect(contacts.onLookupResult(['a:1', 'b:1', 'c:1'], 9_000)).toEqual(['a:1', 'b:1', 'c:1'])
  })

  it('returns no seeds while there are fewer valid addresses than requiredContactPoints', () => {
    const contacts = points()
    for (let now = 0; now < 60_000; now += 1_000) {
      expect(contacts.onLookupResult(['a:1', 'nonsense'], now)).toBe(undefined)
    }
    expect(contacts.addresses).toEqual(['a:1'])
  })
})

describe('Discovery.firstOf', () => {
  const failing: Discovery = { lookup: () => Promise.reject(new Error('no server')) }

  it('returns the first non-empty result, and rejects only if all lookups fail (AggregateServiceDiscoverySpec)', async () => {
    const found = Discovery.firstOf(failing, Discovery.config([]), Discovery.config(['a:1']))
    expect(await found.lookup()).toEqual(['a:1'])
    expect(await Discovery.firstOf(failing, Discovery.config([])).lookup()).toEqual([])
    await expect(Discovery.firstOf(failing, failing).lookup()).rejects.toThrow('no server')
  })
})
