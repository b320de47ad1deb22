import { replicatorOf } from '@troupe/replicator/spi'
import { describe, expect, it, vi } from 'vitest'
import { FEATURES } from '../../../packages/cluster/src/links/protocol.ts'
import type { VersionedMap } from '../../../packages/crdt/src/versioned-map.ts'
import { changeOfferedFeatures } from '../../cluster/offered-features.ts'
import { lots, Prices, startLots, thrice } from './lots.ts'

vi.mock('../../../packages/cluster/src/security/identity.ts', { spy: true })

const tombstonesOf = ({ nodes }: Awaited<ReturnType<typeof startLots>>) =>
  nodes.map(({ data }) => (data.read(Prices) as VersionedMap<number>).tombstones)

async function startWithRemoval() {
  const t = await startLots(lots)
  await t.client.lot('vase').bid(5)
  await t.client.lot('vase').close()
  await t.settled()
  return Object.assign(t, {
    repairs: () => t.nodes.reduce((sum, { data }) => sum + replicatorOf(data).counters.repairs, 0),
    /** A skip of idle time has no gossip, so this stops after each part. */
    async pass(minutes: number) {
      for (let i = 0; i < minutes; i += 10)
        await t.clock.advance('10m').then(() => t.clock.advance('3s'))
    },
  })
}

describe('a removed entry of a mirror', () => {
  it('is forgotten on all nodes after about an hour', async () => {
    await using t = await startWithRemoval()

    await t.pass(50)
    expect(tombstonesOf(t)).toEqual(thrice(1))
    await t.pass(30)
    expect(tombstonesOf(t)).toEqual(thrice(0))
  })

  it('stays while a member lacks the feature MirrorRemovals', async () => {
    let isOld = true
    changeOfferedFeatures((name, features) =>
      name === 'c' && isOld ? features - FEATURES.MirrorRemovals : features,
    )
    await using t = await startWithRemoval()
    await t.pass(10)
    const repairs = t.repairs()

    await t.pass(80)
    expect([tombstonesOf(t).slice(0, 2), t.repairs()]).toEqual([[1, 1], repairs])
    isOld = false
    await t.nodes[2]!.restart()
    await t.pass(20)
    expect(tombstonesOf(t)).toEqual(thrice(0))
  })

  it(
    'does not return from a member that was unreachable for 80 minutes',
    { tags: 'long' },
    async () => {
      await using t = await startLots(lots)
      await t.client.lot('vase').bid(5)
      await t.settled()
      const owner = await t.ownerOf('vase')
      t.network.partition([t.nodes.find((node) => node !== owner)!.name])
      await owner.client.lot('vase').close()
      await t.clock.advance('200ms')
      // Without the store, no node is evicted.
      t.store.cutOff(t.nodes.map(({ name }) => name))
      // A partition cannot be skipped as idle time, so the wall clocks jump over most of it.
      for (const { clock } of t.nodes.map(({ system }) => system.platform)) {
        const wallMs = clock.wallMs.bind(clock)
        vi.spyOn(clock, 'wallMs').mockImplementation(() => wallMs() + 70 * 60_000)
      }
      await t.clock.advance('11m')
      expect(tombstonesOf(t).toSorted((a, b) => a - b)).toEqual([0, 1, 1])
      const shown: boolean[] = []
      owner.data.subscribe(Prices, ({ value }) => void shown.push(value.has('vase')))

      t.network.heal()
      await t.clock.advance('30s')

      expect([shown.includes(true), t.shown()]).toEqual([false, thrice({})])
    },
  )
})
