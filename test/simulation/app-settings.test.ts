import { expect, it } from 'vitest'
import { simulateApp } from '../kits/simulator.ts'
import { appWith, changeSettings, Outside } from './app-settings.ts'
import { seeds } from './seeds.ts'

it('after each full stop with other shards and settings, every entity answers with its data, and no reminder repeats', async () => {
  const outside = new Outside()
  const options = {
    name: 'app settings',
    arbiter: true,
    seeds: seeds(12, 2),
    virtualTimeMax: '2h',
  } as const
  await simulateApp(appWith(outside, { shards: 2 }), options, async (t) => {
    outside.mails.length = 0
    const below = (bound: number) => t.random.below(bound)
    const starts = Array.from({ length: 2 }, () => ({
      shards: [1, 3, 10, 100, 300][below(5)]!,
      spread: below(2) === 0 ? ('Even' as const) : ('Kafka' as const),
      sharesShards: below(2) === 0,
      isSmall: below(2) === 0,
    }))
    t.always('no mail is sent twice', () =>
      expect(new Set(outside.mails).size).toBe(outside.mails.length),
    )

    await changeSettings(t, outside, {
      starts,
      below,
      async stopAll() {
        for (const node of t.nodes) await (below(2) === 0 ? node.crash() : node.leave())
      },
    })
  })
})
