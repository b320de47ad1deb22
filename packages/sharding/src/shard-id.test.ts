import { describe, expect, it } from 'vitest'
import { checkEntityId, shardOf } from './shard-id.ts'

describe('shardOf', () => {
  // Fixed for ever: nodes of different versions have to agree.
  it.each([
    ['a', 100, 68],
    ['site-1', 100, 32],
    ['Zürich', 100, 23],
    ['🦉', 100, 55],
    ['site-1', 7, 5],
  ])(
    'gives a fixed result: entity id %j with %i shards maps to shard %i',
    (entityId, shards, shard) => {
      expect(shardOf(entityId, shards)).toBe(shard)
    },
  )

  it('is not negative for an id whose hash is the minimum 32-bit integer (akka #25034)', () => {
    expect(shardOf('fpxrtc2', 100)).toBe(48)
  })

  it('spreads sequentially numbered ids evenly over the shards', () => {
    const counts = Array.from({ length: 100 }, () => 0)
    for (let i = 0; i < 100_000; i++) {
      const shard = shardOf(`campaign-${i}`, 100)
      counts[shard] = (counts[shard] ?? 0) + 1
    }

    expect(Math.min(...counts)).toBeGreaterThan(850)
    expect(Math.max(...counts)).toBeLessThan(1_150)
  })
})

describe('checkEntityId', () => {
  it.each(['42', 'a b', 'Zürich', '🦉', 'x'.repeat(256)])(
    'accepts the entity id %j',
    (entityId) => {
      expect(() => checkEntityId(entityId)).not.toThrow()
    },
  )

  it.each(['', 'x'.repeat(257), 'a\nb', 'half \ud83e', '\udd89 half', 7, undefined])(
    'throws INVALID_ENTITY_ID for %j',
    (entityId) => {
      expect(() => checkEntityId(entityId)).toThrow(
        expect.objectContaining({ code: 'INVALID_ENTITY_ID' }),
      )
    },
  )
})
