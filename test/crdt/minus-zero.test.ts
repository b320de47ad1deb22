import { encodeState, formatDigest, GSet, mergeState } from '@troupe/crdt'
import { defineApp, GSetKey, ORSetKey } from 'troupe'
import { Derive } from 'troupe/replicator'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

const app = defineApp({ name: 'board', entities: {} })

describe('-0 and 0 in a set', () => {
  it('are one element, also if two nodes add them concurrently', async () => {
    await using t = await testApp(app, { nodes: 2 })
    const [a, b] = t.nodes
    const [Tiles, Seen] = [ORSetKey.create<unknown>('tiles'), GSetKey.create<unknown>('seen')]
    const elementsOf = (x: number) => [x, [x], { x, y: 3 }, new Map([['x', x]])]
    for (const [node, zero] of [
      [a, -0],
      [b, 0],
    ] as const) {
      void node.data.update(Tiles, (tiles) => elementsOf(zero).forEach((each) => tiles.add(each)))
      void node.data.update(Seen, (seen) => elementsOf(zero).forEach((each) => seen.add(each)))
    }
    await t.clock.advance('5s')

    const sizes = () =>
      t.nodes.flatMap(({ data }) => [data.read(Tiles)?.size, data.read(Seen)?.size])
    expect(sizes()).toEqual([4, 4, 4, 4])
    expect(a.data.read(Seen)?.digest).toEqual(b.data.read(Seen)?.digest)

    await b.data.update(Tiles, (tiles) => elementsOf(0).forEach((each) => tiles.remove(each)))
    await t.clock.advance('5s')
    expect(sizes()).toEqual([0, 4, 0, 4])
  })

  it('are one key of a join', async () => {
    await using t = await testApp(app, { nodes: 1 })
    const { data } = t.nodes[0]
    const [Left, Right] = [ORSetKey.create<number>('left'), ORSetKey.create<number>('right')]
    const joined = Derive.join(
      Left,
      Right,
      (x) => Math.round(x),
      (x) => Math.round(x),
    )

    await data.update(Left, (left) => left.add(-0.2))
    await data.update(Right, (right) => right.add(0.2))

    expect(data.read(joined)?.toJSON()).toEqual([[-0.2, 0.2]])
  })

  it('both stay in the state and digest of a stored GSet, which older nodes compare', () => {
    // { x: -0 }, { x: 0 }, [-0], and an element with a Set of the first two.
    const state =
      '010c01058000000000000000010d0101780300010d010178058000000000000000010d010574696c65730f020d01017803000d01017805800000000000000000'
    const set = GSet.create()

    mergeState(set, Buffer.from(state, 'hex'))

    expect(set.size).toBe(3)
    expect(Buffer.from(encodeState(set)).toString('hex')).toBe(state)
    expect(formatDigest(set.digest)).toBe('976262b8d36c277f')
  })
})
