import { defineApp, type Mirror, mirror, type NodeContext } from 'troupe'
import { describe, expect, it, vi } from 'vitest'
import { VersionedMap } from '../../../packages/crdt/src/versioned-map.ts'
import {
  appWith,
  figureOf,
  limitMirrors,
  type Lot,
  lots,
  Prices,
  startLots,
  thrice,
} from './lots.ts'
import { range } from './watched-store.ts'

/** A simulated node has a heap of 2 GiB. */
const BYTES_MAX = 2 ** 29

const Notes = mirror('notes', (lot: Lot) => lot.notes || undefined)
/** Ten entries of this size fit into the limit of `smallAppWith`, and a scan adds 13. */
const NOTE = 'x'.repeat(9_700)

function smallAppWith(...mirrors: Mirror<Lot, unknown>[]) {
  const limit = (node: NodeContext) => limitMirrors(node, 100_000)
  return defineApp({ ...appWith(...mirrors), deps: { limit } }) as unknown as typeof lots
}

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

  it('starts a little above its limit, and is overfull far above it', async () => {
    await using t = await startLots(lots, { nodes: 1 })
    for (const id of ['vase', 'lamp']) await t.client.lot(id).bid(5)

    {
      using _ = inflate('size', 1_000_000)
      await t.restart()
      expect(t.shown()).toEqual([{ vase: 5, lamp: 5 }])
    }
    using _ = inflate('size', 1_250_000)
    await t.restart()
    expect(() => t.shown()).toThrow('mirror prices lacks entries')
  })

  it('counts the entries that are being written or copied', async () => {
    await using t = await startLots(smallAppWith(Notes), { nodes: 1 })

    const calls = await Promise.allSettled(range(64).map((i) => t.client.lot(`${i}`).note(NOTE)))
    await t.settled()

    expect(calls.filter(({ status }) => status === 'fulfilled')).toHaveLength(10)
    expect(t.nodes[0]!.data.read(Notes)?.size).toBe(10)
  })

  it('leaves room for the entries that the other nodes have not sent yet', async () => {
    await using t = await startLots(smallAppWith(Notes))
    const owners = await Promise.all(range(40).map((i) => t.ownerOf(`${i}`)))
    for (const [i, owner] of owners.entries()) await owner.client.lot(`${i}`).view()
    for (const { name } of t.nodes) t.network.partition([name])

    for (const [i, owner] of owners.entries())
      await owner.client
        .lot(`${i}`)
        .note(NOTE)
        .catch(() => {})
    t.network.heal()
    await t.settled()

    // The last entry of each node can exceed the limit.
    expect(t.nodes[0]!.data.read(Notes)?.size).toBe(12)
  })

  it('has room for all its entries on three nodes', async () => {
    await using t = await startLots(smallAppWith(Notes))

    for (const i of range(10))
      await t.client
        .lot(`${i}`)
        .note(NOTE)
        .then(() => t.settled())
  })

  it('has room again after writes that failed, and after changes that replaced each other', async () => {
    await using t = await startLots(smallAppWith(Notes), { nodes: 1 })
    for (const i of range(3)) {
      t.hooks.nextWrite = () => ({ type: 'Refused', reason: 'no' })
      await expect(t.client.lot(`${i}`).note(NOTE)).rejects.toThrow('refused')
    }
    await Promise.all(range(64).map((i) => t.client.lot('0').note(i % 2 === 0 ? NOTE : '')))

    for (const i of range(10)) await t.client.lot(`${i}`).note(NOTE)
  })

  it('makes a writer wait until its large entry is copied, but for at most a second', async () => {
    await using t = await startLots(smallAppWith(Notes), { nodes: 1 })
    const msOf = async (id: string, note: string, startedAt = t.clock.now()) =>
      await t.client
        .lot(id)
        .note(note)
        .then(() => t.clock.now() - startedAt)
    await t.client.lot('vase').note(NOTE)
    expect(t.shown(Notes)).toEqual([{ vase: NOTE }])

    t.raw.peek = () => Promise.reject(new Error('gone'))

    expect(await msOf('cup', 'short')).toBeLessThan(100)
    expect(await msOf('lamp', NOTE)).toBeCloseTo(1_000, -2)
  })

  it('names the largest mirror', async () => {
    await using t = await startLots(smallAppWith(Prices, Notes), { nodes: 1 })
    await t.client.lot('vase').note('x'.repeat(99_400))
    await t.settled()

    await expect(t.client.lot('lamp').bid(5)).rejects.toThrow(
      /^mirror prices has no room .* The largest is notes, with 0 MiB in 1 entries and 0 recent/,
    )
  })
})

describe('an overfull mirror', () => {
  async function startOverfull(notes = Notes) {
    const t = await startLots(appWith())
    await Promise.all(range(30).map((i) => t.client.lot(`${i}`).note(NOTE)))
    await t.deploy(smallAppWith(notes, Prices))
    return t
  }
  const sizesOf = (t: Awaited<ReturnType<typeof startLots>>, key: Mirror<Lot, unknown> = Notes) =>
    t.nodes.map(({ data }) => {
      try {
        return data.read(key)?.size
      } catch (error) {
        return (error as { code: string }).code
      }
    })

  it('lets all nodes start, fails its reads on each, and is reported', async () => {
    await using t = await startOverfull()

    await t.restart()

    expect(sizesOf(t)).toEqual(thrice('NOT_COMPLETE'))
    expect(t.nodes.map((node) => figureOf(node, 'app_mirror_overfull'))).toEqual(thrice(1))
    expect(figureOf(t.nodes[0]!, 'app_mirror_bytes')).toBeLessThan(135_000)
    expect(t.errors[0]).toMatchObject({ mirror: 'notes', err: { code: 'VALUE_TOO_LARGE' } })
  })

  it('leaves a small mirror readable', { tags: 'long' }, async () => {
    await using t = await startLots(appWith())
    await Promise.all(range(30).map((i) => t.client.lot(`${i}`).note(NOTE)))
    await t.client.lot('9').bid(5)
    const Bids = mirror('bids', (lot: Lot) => lot.cents || undefined)

    await t.deploy(smallAppWith(Notes, Bids))

    expect([sizesOf(t), sizesOf(t, Bids)]).toEqual([thrice('NOT_COMPLETE'), thrice(1)])
  })

  it('takes calls that shrink or remove any entry, and is whole after the next scan', async () => {
    await using t = await startOverfull()
    await expect(t.client.lot('new').note('short')).rejects.toThrow('has no room')

    for (const i of range(30))
      await (i < 10 ? t.client.lot(`${i}`).remove() : t.client.lot(`${i}`).note('short'))
    await t.passScan()

    expect([sizesOf(t), sizesOf(t, Prices)]).toEqual([thrice(20), thrice(20)])
  })

  it(
    'is repaired at once although its removed entries take as much room as its small entries did',
    { tags: 'long' },
    async () => {
      await using t = await startLots(appWith())
      await Promise.all(range(700).map((i) => t.client.lot(`${i}`).bid(i + 1)))
      await t.deploy(smallAppWith(Prices))
      expect(sizesOf(t, Prices)).toEqual(thrice('NOT_COMPLETE'))
      await expect(t.run(t.nodes[0]!.data.get(Prices as never))).rejects.toThrow('lacks entries')
      const Tenth = mirror('prices', ({ cents }: Lot) => (cents % 10 === 0 ? cents : undefined))

      await t.deploy(smallAppWith(Tenth))

      expect(sizesOf(t, Tenth)).toEqual(thrice(70))
    },
  )

  it(
    'is whole before the setup of a release whose function returns less',
    { tags: 'long' },
    async () => {
      const Late = mirror('notes', (lot: Lot, id) => (id >= '2' ? lot.notes : undefined))
      await using t = await startOverfull(Late)
      // A scan meets these ids before those that free the room.
      const Some = mirror('notes', (lot: Lot, id) => (id < '13' ? lot.notes : undefined))
      const sizes: unknown[] = []
      const setup = ({ data }: NodeContext) => void sizes.push(data.read(Some)?.size)

      await t.deploy(defineApp({ ...smallAppWith(Some), setup }))

      expect(sizes).toEqual(thrice(5))
    },
  )
})
