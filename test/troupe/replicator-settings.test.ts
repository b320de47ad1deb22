import { GCounterKey } from '@troupe/replicator'
import { defineApp } from 'troupe'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'

const appWith = (replicator: object) =>
  defineApp({ name: 'cache', entities: {}, durableKeys: ['cache-*'], settings: { replicator } })

it('settings.replicator limits the number of keys with keysMax, and expires keys with expireAfterMs', async () => {
  await using t = await testApp(
    appWith({
      expireAfterMs: { 'cache-*': 10_000 },
      keysMax: 1,
      writeBehindMs: 50,
      resendMs: undefined,
    }),
  )
  const { data } = t.nodes[0]
  const count = async (name: string) =>
    (await t.run(data.update(GCounterKey.create(name), (hits) => hits.increment()))).type

  expect(await count('cache-1')).toBe('UpdateSuccess')
  await expect(count('cache-2')).rejects.toMatchObject({ code: 'TOO_MANY_KEYS' })
  await t.clock.advance('40s')
  expect([...data.keys()]).toEqual([])
})

it('expireAfterMs also expires a key when a test skips an hour of virtual time', async () => {
  await using t = await testApp(appWith({ expireAfterMs: { 'cache-*': 3_600_000 } }))
  const { data } = t.nodes[0]
  await t.clock.advance('2m')
  await t.run(data.update(GCounterKey.create('cache-1'), (hits) => hits.increment()))
  await t.clock.advance('59m')
  expect([...data.keys()]).toEqual(['cache-1'])
  await t.clock.advance('5m')

  expect([...data.keys()]).toEqual([])
})

it.each([
  [{ expiresAfterMs: {} }, 'expireAfterMs?'],
  [{ durable: {} }, 'durable'],
  [{ expireAfterMs: 60_000 }, 'settings.replicator.expireAfterMs must be an object'],
  [{ expireAfterMs: { 'a*': '1h' } }, "settings.replicator.expireAfterMs['a*'] must be a number"],
  [{ expireAfterMs: { '*-a': 1 } }, "* only at its end, got '*-a'"],
  [{ keysMax: '5' }, 'settings.replicator.keysMax'],
  [{ writeBehindMs: null }, 'settings.replicator.writeBehindMs'],
  [{ types: {} }, 'settings.replicator.types'],
  [{ areNeighbours: true }, 'settings.replicator.areNeighbours'],
])('defineApp rejects an invalid replicator setting and names it: %j', (replicator, text) => {
  expect(() => appWith(replicator)).toThrow(text)
})

it.each([
  [{ keysMax: 0 }, 'keysMax must be > 0'],
  [{ expireAfterMs: { 'a*': 0 } }, 'expireAfterMs: a* must be > 0'],
  [{ writeBehindMs: -1 }, 'writeBehindMs must be >= 0'],
])(
  'a node fails to start with an out-of-range replicator setting: %j',
  async (replicator, text) => {
    await expect(testApp(appWith(replicator))).rejects.toThrow(text)
  },
)
