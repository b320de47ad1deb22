import { describe, expect, it } from 'vitest'
import { defaultShardingSettings, concurrentMovesMax, shardingSettings } from './settings.ts'

describe('shardingSettings', () => {
  it('uses the defaults for settings that are not given', () => {
    expect(shardingSettings({ shards: 7 })).toEqual({ ...defaultShardingSettings, shards: 7 })
    expect(defaultShardingSettings.shards).toBe(100)
  })

  it('accepts a passivateAfterMs of 0, which disables idle passivation', () => {
    expect(shardingSettings({ passivateAfterMs: 0 }).passivateAfterMs).toBe(0)
  })

  it.each([
    { shards: 0 },
    { shard: 7 } as object,
    { shards: 1.5 },
    { shards: 10_001 },
    { bufferMax: -1 },
    { passivateAfterMs: -1 },
    { retryMs: 0 },
    { entitiesMax: 0.5 },
    { passivateFirst: 'Oldest' as never },
    { retryMs: Number.NaN },
    { handOffTimeoutMs: '5' as never },
  ])('throws INVALID_SETTING with the name of the setting for %j', (overrides) => {
    const [name = ''] = Object.keys(overrides)

    expect(() => shardingSettings(overrides)).toThrow(
      expect.objectContaining({
        code: 'INVALID_SETTING',
        message: expect.stringContaining(name) as string,
      }),
    )
  })
})

it.each([
  [{ shards: 100, movesMax: 20 }, 10],
  [{ shards: 1_000, movesMax: 20 }, 20],
  [{ shards: 5 }, 1],
])(
  'movesAtOnce limits concurrent shard moves to movesMax and to the fraction movesShareMax of all shards (settings: %j, moves: %i)',
  (overrides, moves) => {
    expect(concurrentMovesMax(shardingSettings(overrides))).toBe(moves)
  },
)
