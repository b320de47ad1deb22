import { mirror } from 'troupe'
import { describe, expect, it, vi } from 'vitest'
import { VersionedMap } from '../../../packages/crdt/src/versioned-map.ts'
import { appWith, figureOf, type Lot, lots, startLots } from './lots.ts'

/** A simulated node has a heap of 2 GiB. */
const BYTES_MAX = 2 ** 29

/** Makes each map report more than it holds. */
function inflate(figure: 'size' | 'heapBytes', by: number) {
  const { get } = Object.getOwnPropertyDescriptor(VersionedMap.prototype, figure) as {
    get: (this: unknown) => number
  }
  return vi.spyOn(VersionedMap.prototype, figure, 'get').mockImplementation(function (
    this: unknown,
  ) {
    return get.call(this) + by
  })
}

describe('a full mirror', () => {
  it('refuses a call that adds an entry, and takes one that changes or removes an entry', async () => {
    await using t = await startLots(lots, { nodes: 1 })
    await t.client.lot('vase').bid(5)
    await t.settled()
    using _ = inflate('size', 999_999)

    await expect(t.client.lot('lamp').bid(8)).rejects.toMatchObject({
      code: 'VALUE_TOO_LARGE',
      message: expect.stringMatching(/^mirror prices has no room for "lamp".* 1000000 entries/),
    })
    expect((await t.raw.peek!('lot|lamp')).state).toBeUndefined()
    await t.client.lot('vase').bid(6)
    await t.client.lot('vase').close()
    await t.client.lot('lamp').bid(8)
    await t.settled()
    expect(t.shown()).toEqual([{ lamp: 8 }])
  })

  it('refuses a call that enlarges an entry once the mirrors take a quarter of the heap', async () => {
    const Notes = mirror('notes', (lot: Lot) => lot.notes)
    await using t = await startLots(appWith(Notes), { nodes: 1 })
    await t.client.lot('vase').note('x'.repeat(1_000))
    await t.settled()
    expect(figureOf(t.nodes[0]!, 'app_mirror_bytes')).toBeGreaterThan(1_000)
    using _ = inflate('heapBytes', BYTES_MAX)

    await expect(t.client.lot('vase').note('x'.repeat(1_001))).rejects.toThrow('limit of 512 MiB')
    await t.client.lot('vase').note('short')
    await t.settled()
    expect(t.shown(Notes)).toEqual([{ vase: 'short' }])
  })

  it('starts a little above its limit, and fails the start far above it', async () => {
    await using t = await startLots(lots, { nodes: 1 })
    for (const id of ['vase', 'lamp']) await t.client.lot(id).bid(5)

    {
      using _ = inflate('size', 1_000_000)
      await t.restart()
      expect(t.shown()).toEqual([{ vase: 5, lamp: 5 }])
    }
    using _ = inflate('size', 1_250_000)
    await expect(t.restart()).rejects.toThrow('mirror prices has no room')
  })
})
