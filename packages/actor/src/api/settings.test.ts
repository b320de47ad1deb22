import { describe, expect, it } from 'vitest'
import { type ActorSettings, actorSettings, defaultActorSettings } from './settings.ts'

describe('actorSettings', () => {
  it('uses the default for each setting that is not overridden', () => {
    expect(actorSettings()).toEqual(defaultActorSettings)
    expect(actorSettings({ throughput: 5 })).toEqual({ ...defaultActorSettings, throughput: 5 })
  })

  it('accepts 0 and Infinity for deadLettersLoggedMax', () => {
    expect(actorSettings({ deadLettersLoggedMax: 0 }).deadLettersLoggedMax).toBe(0)
    expect(actorSettings({ deadLettersLoggedMax: Infinity }).deadLettersLoggedMax).toBe(Infinity)
  })

  it.each<[Record<string, unknown>, string]>([
    [{ throughput: 0 }, 'throughput must be a number > 0, got 0'],
    [{ turnBudgetMs: Number.NaN }, 'turnBudgetMs must be a number > 0, got NaN'],
    [{ handlerTimeoutMs: '5s' }, 'handlerTimeoutMs must be a number > 0, got 5s'],
    [{ shutdownPhaseTimeoutMs: undefined }, 'shutdownPhaseTimeoutMs must be a number > 0'],
    [{ deadLettersLoggedMax: -1 }, 'deadLettersLoggedMax must be a number >= 0, got -1'],
    [{ deadLettersQuietMs: 0 }, 'deadLettersQuietMs must be a number > 0, got 0'],
    [
      { deadLettersLoggedInShutdown: 1 },
      'deadLettersLoggedInShutdown must be true or false, got 1',
    ],
    [{ troughput: 5 }, 'there is no setting troughput'],
  ])('rejects an invalid setting: %j', (overrides, sentence) => {
    expect(() => actorSettings(overrides as Partial<ActorSettings>)).toThrow(
      expect.objectContaining({
        code: 'INVALID_SETTING',
        message: expect.stringContaining(sentence),
      }),
    )
  })
})
