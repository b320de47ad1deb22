import { describe, expect, it } from 'vitest'
import { commonFeatures, FEATURES, featuresWithout, STREAM_NAMES } from './protocol.ts'

describe('what nodes must agree on', () => {
  it('does not change: numbers of streams and bits of features', () => {
    expect(STREAM_NAMES).toEqual(['control', 'ordinary', 'large'])
    expect(FEATURES).toEqual({
      MessageContext: 1,
      FrameMac: 2,
      Receipts: 4,
      ValueLayouts: 8,
      EntityRows: 16,
      ClientSessions: 32,
      ReplicaAges: 64,
      SingletonBacklog: 128,
      SpentIds: 256,
    })
  })

  it('is a bit of its own for each feature, within those that numbers of 32 bits have', () => {
    const bits = Object.values(FEATURES)

    expect(new Set(bits).size).toBe(bits.length)
    expect(bits.every((bit) => Number.isInteger(Math.log2(bit)) && bit < 2 ** 31)).toBe(true)
  })
})

describe('features of a link', () => {
  it('are those of both ends, whatever bits later versions have', () => {
    expect(commonFeatures(0b011 + 2 ** 45, 0b110 + 2 ** 45)).toBe(0b010)
    expect(commonFeatures(0, 0xff)).toBe(0)
  })

  it('are without those that were taken back', () => {
    expect(featuresWithout([]) & FEATURES.MessageContext).toBe(FEATURES.MessageContext)
    expect(featuresWithout(['MessageContext']) & FEATURES.MessageContext).toBe(0)
  })
})
