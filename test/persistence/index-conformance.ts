import { createHash } from 'node:crypto'
import type { IndexRange, IndexStore, PersistenceStore, Write } from '@troupe/persistence'
import { beforeEach, describe, expect, it } from 'vitest'
import { change } from './row-conformance.ts'

/** A write of an entity in the scope of `TYPE|i`. The key null leaves it missing. */
export function indexed(id: string, after: number, key?: string | null, more: Partial<Write> = {}) {
  const [type = ''] = id.split('|')
  const indexes = key === null ? undefined : [{ index: `${type}|i`, key }]
  return change(id, after, { tags: [type], indexes, ...more })
}

export async function begun(indexes: IndexStore, index: string) {
  await indexes.begin(index)
  return (await indexes.rounds()).find((round) => round.index === index)?.round as string
}

export async function completed(indexes: IndexStore, index: string) {
  await indexes.finish(index, await begun(indexes, index))
}

/** Undefined if the index is incomplete. */
export async function idsIn(indexes: IndexStore, index: string, more: Partial<IndexRange> = {}) {
  const range = { index, from: '', to: 'ff', reverse: false, limit: 100, bytesMax: Infinity }
  return (await indexes.find({ ...range, ...more }))?.map(({ id }) => id)
}

/** What a store with `stateIndexes` has to do. Skipped for a store without them. */
export function aStoreWithIndexes(current: () => PersistenceStore): void {
  describe('stateIndexes', () => {
    let store: PersistenceStore
    let indexes: IndexStore
    beforeEach(({ skip }) => {
      store = current()
      if (store.stateIndexes === undefined) skip()
      else indexes = store.stateIndexes
    })
    const write = async (...writes: Write[]) => {
      for (const each of writes) expect(await store.write(each)).toEqual({ type: 'Written' })
    }

    it('find() returns index entries with their states, ordered by key and id, and respects the range, count and byte limits', async () => {
      const state = { bytes: Buffer.from('four'), version: 7 }
      const keys = { '😀': '02', '\uFFFF': '02', a: '03', b: '0100', none: undefined }
      for (const [id, key] of Object.entries(keys))
        await write(indexed(`p|${id}`, 0, key, { state }))
      await write(indexed('pp|a', 0, '02'))
      expect(await idsIn(indexes, 'p|i')).toBeUndefined()
      await completed(indexes, 'p|i')
      const ids = (more: Partial<IndexRange>) => idsIn(indexes, 'p|i', more)

      const all = ['p|b', 'p|\uFFFF', 'p|😀', 'p|a']
      expect(await ids({})).toEqual(all)
      expect(await ids({ reverse: true, limit: 3 })).toEqual(all.toReversed().slice(0, 3))
      expect(await ids({ bytesMax: 8 })).toEqual(all.slice(0, 2))
      expect(await ids({ bytesMax: 0, reverse: true })).toEqual(['p|a'])
      const [from, to] = ['0100707c62', '03707c61']
      expect(await ids({ from, to })).toEqual(all.slice(0, 3))
      expect(await ids({ from, to, reverse: true })).toEqual(all.slice(0, 3).toReversed())
      expect(await ids({ from: to, to: from })).toEqual([])
      const hits = await indexes.find({
        index: 'p|i',
        from,
        to,
        reverse: false,
        limit: 1,
        bytesMax: 9,
      })
      expect(hits?.map((hit) => ({ ...hit, bytes: Buffer.from(hit.bytes) }))).toEqual([
        { id: 'p|b', position: from, ...state },
      ])
    })

    it('updates index entries only for successful writes, and removes them when the state is deleted', async () => {
      const fence = { group: 'w', generation: 0 }
      await completed(indexes, 'w|i')
      await write(...['a', 'b', 'c', 'd'].map((id) => indexed(`w|${id}`, 0, '02', { fence })))
      await write(indexed('w|d', 1, '01', { epoch: 2 }), indexed('w|d', 2, '01', { epoch: 2 }))
      expect(await store.write(indexed('w|d', 3, '03'))).toMatchObject({ type: 'Fenced' })
      expect(await store.write(indexed('w|a', 5, '03'))).toMatchObject({ type: 'Conflict' })
      expect(await idsIn(indexes, 'w|i')).toEqual(['w|d', 'w|a', 'w|b', 'w|c'])
      expect(await store.peek?.('w|d')).toMatchObject({
        tags: ['w'],
        indexes: [{ index: 'w|i', key: '01' }],
      })
      expect(await store.ids({ tag: 'w', limit: 9 })).toHaveLength(4)

      await write(
        indexed('w|a', 1, undefined),
        change('w|b', 1, { state: null, tags: ['w'] }),
        change('w|c', 1, { state: null, fence, removes: true }),
      )
      expect(await idsIn(indexes, 'w|i')).toEqual(['w|d'])
    })

    it("removes an entity's entry when a later write omits the index", async () => {
      await write(indexed('d|a', 0, '01'), indexed('d|a', 1, null))
      await completed(indexes, 'd|i')
      expect(await idsIn(indexes, 'd|i')).toEqual([])
      expect((await store.peek?.('d|a'))?.indexes).toBeUndefined()
    })

    it("missing() lists, page by page, the entities of the index's type that were written without that index", async () => {
      const other = [{ index: 'm|ii', key: '01' }]
      await write(indexed('m|a', 0, null), indexed('m|b', 0, '01'), indexed('m|c', 0, undefined))
      await write(indexed('m|d', 0, null, { indexes: other }), indexed('m|😀', 0, null))
      await write(change('m|untagged', 0), indexed('m-|a', 0, null), indexed('n|a', 0, null))
      const found: string[] = []
      for (let after: string | undefined = ''; after !== undefined;) {
        const page = await indexes.missing('m|i', after, 2)
        found.push(...page.ids)
        after = page.next
      }
      expect(found).toEqual(['m|a', 'm|d', 'm|😀'])
    })

    it.each([
      ['creates', (type: string) => indexed(`${type}|new`, 0, null)],
      ['changes', (type: string) => indexed(`${type}|listed`, 1, null)],
      ['recreates', (type: string) => indexed(`${type}|deleted`, 1, null)],
    ])(
      'marks an index incomplete after a write that omits the index (the write %s an entity)',
      async (type, without) => {
        const index = `${type}|i`
        await write(indexed(`${type}|listed`, 0), change(`${type}|deleted`, 0, { state: null }))
        await completed(indexes, index)
        await write(indexed(`${type}2|a`, 0, null), change(`${type}|untagged`, 0))
        expect(await idsIn(indexes, index)).toEqual([])

        await write(without(type))
        expect(await idsIn(indexes, index)).toBeUndefined()
      },
    )

    it('finish() completes an index build only when it is called with the current build round', async () => {
      await write(indexed('r|missing', 0, null))
      const first = await begun(indexes, 'r|i')
      await write(indexed('r|missing', 1, null, { tags: ['r', 'more'] }))
      await indexes.finish('r|i', first, 'a problem')
      expect(await begun(indexes, 'r|i')).toBe(first)
      expect(await indexes.rounds()).toContainEqual({
        index: 'r|i',
        round: first,
        isComplete: false,
        problem: 'a problem',
      })

      await write(indexed('r|late', 0, null))
      const second = await begun(indexes, 'r|i')
      await indexes.finish('r|i', first)
      expect(await idsIn(indexes, 'r|i')).toBeUndefined()
      await indexes.finish('r|i', second)
      await indexes.finish('r|i', second, 'a late report')
      expect(await idsIn(indexes, 'r|i')).toEqual([])
    })

    it('accepts an index name, id and key that all have the maximum length, and refuses invalid entries', async () => {
      const noise = (bytes: number) =>
        createHash('shake256', { outputLength: bytes }).update(`${bytes}`)
      const text = (length: number) => noise(length).digest('base64url').slice(0, length)
      const [type, key] = [text(128), `00${noise(899).digest('hex')}`]
      const [index, id] = [`${type}|${text(127)}`, `${type}|${text(319)}${'€'.repeat(192)}`]
      await completed(indexes, index)
      await write(change(id, 0, { indexes: [{ index, key }] }))
      expect(await idsIn(indexes, index)).toEqual([id])

      for (const bad of [
        ...['', '0', 'FF', `${key}00`].map((each) => indexed('v|a', 0, each)),
        ...['other|i', 'v|a b', 'v'].map((name) =>
          change('v|a', 0, { indexes: [{ index: name }] }),
        ),
        change('v|a', 0, { indexes: [{ index: 'v|i' }, { index: 'v|i' }] }),
        change('v|a', 0, { tags: ['\u0001indexes'] }),
        indexed('v|a', 0, '01', { state: null }),
        indexed(`v|${'€'.repeat(400)}`, 0, '01'),
      ])
        expect(await store.write(bad)).toMatchObject({ type: 'Refused' })
      await expect(idsIn(indexes, index, { to: 'x' })).rejects.toMatchObject({ code: 'INVALID_ID' })
    })
  })
}
