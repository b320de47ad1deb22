import type { Encoded, PersistenceStore, Write } from '@troupe/persistence'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { aStoreWithIndexes } from './index-conformance.ts'
import { aStoreWithRows } from './row-conformance.ts'

const encoded = (text: string, version = 1): Encoded => ({
  bytes: new TextEncoder().encode(text),
  version,
})
const textOf = (stored: Encoded | undefined): string | undefined =>
  stored && `${new TextDecoder().decode(stored.bytes)} v${stored.version}`

/** A write of a state, unless `more` says otherwise. */
const write = (id: string, after: number, state: string, more: Partial<Write> = {}): Write => ({
  id,
  epoch: 0,
  after,
  events: [],
  state: encoded(state),
  forgetUpTo: 0,
  tags: [],
  ...more,
})

/**
 * What every store of `@troupe/persistence` has to do. `open` opens the same records again and again, as
 * nodes do that start anew. Each test has entities of its own, so that one database does for all.
 */
export function aPersistenceStore(
  name: string,
  open: () => PersistenceStore,
  modelSeeds = [1, 2, 3, 4],
): void {
  describe(name, () => {
    let store: PersistenceStore
    beforeAll(async () => {
      store = open()
      await store.open()
    })
    afterAll(() => store.close())

    const stateOf = async (id: string, from = store) => {
      const loaded = await from.load(id, 0)
      return loaded.type === 'Loaded' ? [loaded.revision, textOf(loaded.state)] : loaded
    }
    const eventsOf = async (id: string, after = 0, limit = 100) =>
      (await store.events(id, after, limit)).map((event) => [event.revision, textOf(event)])

    it('the store returns revision 0 and no state or events for an entity that was never written', async () => {
      expect(await stateOf('nobody')).toEqual([0, undefined])
      expect(await eventsOf('nobody')).toEqual([])
    })

    it('the store returns the latest state with its revision and version after it is reopened', async () => {
      await store.write(write('newest', 0, 'one'))
      await store.write(write('newest', 1, 'two', { state: encoded('two', 3) }))
      const again = open()
      await again.open()

      expect(await stateOf('newest', again)).toEqual([2, 'two v3'])
      await again.close()
    })

    it.each([`${'ü|/:*%\\\'"'.repeat(40)}`, 'heads', 'states', '__proto__'])(
      'the store keeps arbitrary bytes under an unusual entity id: %s',
      async (id) => {
        const bytes = Uint8Array.from({ length: 10_000 }, (_, i) => i % 256)
        await store.write(write(id, 0, '', { state: { bytes, version: 1 } }))
        const loaded = await store.load(id, 0)

        expect(loaded).toMatchObject({ type: 'Loaded', revision: 1 })
        if (loaded.type === 'Loaded') expect([...(loaded.state?.bytes ?? [])]).toEqual([...bytes])
        expect(await store.ids({ limit: 1_000 })).toContain(id)
      },
    )

    it('the store rejects a write based on a wrong revision with a Conflict that reports the current revision', async () => {
      await store.write(write('contested', 0, 'first'))

      expect(await store.write(write('contested', 0, 'second'))).toEqual({
        type: 'Conflict',
        revision: 1,
      })
      expect(await store.write(write('contested', 7, 'third'))).toMatchObject({ type: 'Conflict' })
      expect(await stateOf('contested')).toEqual([1, 'first v1'])
    })

    it('the store accepts exactly one of several concurrent writes to the same revision', async () => {
      const outcomes = await Promise.all(
        ['a', 'b', 'c', 'd'].map((state) => store.write(write('raced', 0, state))),
      )

      expect(outcomes.map(({ type }) => type).toSorted()).toEqual([
        'Conflict',
        'Conflict',
        'Conflict',
        'Written',
      ])
      const winner = ['a', 'b', 'c', 'd'][outcomes.findIndex(({ type }) => type === 'Written')]
      expect(await stateOf('raced')).toEqual([1, `${winner} v1`])
    })

    it.each([
      ['that already has state', 'fenced', 1],
      ['that was never written', 'fenced-early', 0],
    ])(
      'the store rejects an older epoch as Fenced once a newer epoch has loaded an entity %s',
      async (_, id, n) => {
        if (n > 0) await store.write(write(id, 0, 'old', { epoch: 3 }))
        expect(await store.load(id, 4)).toMatchObject({ type: 'Loaded', revision: n })

        const late = await store.write(write(id, n, 'late', { epoch: 3 }))
        expect(late).toEqual({ type: 'Fenced', epoch: 4 })
        expect(await store.load(id, 3)).toEqual({ type: 'Fenced', epoch: 4 })
        const newer = await store.write(write(id, n, 'new', { epoch: 4 }))
        expect(newer).toEqual({ type: 'Written' })
        expect(await store.load(id, 4)).toMatchObject({ revision: n + 1 })
      },
    )

    it('peek() reads an entity whatever its epoch, and does not change which epochs are fenced', async () => {
      await store.write(write('peeked', 0, 'one', { epoch: 5, state: encoded('one', 2) }))
      await store.write(
        write('peeked', 1, '', { epoch: 5, state: undefined, tags: ['a, "b"', 'NULL'] }),
      )
      const [found, absent] = await Promise.all([store.peek?.('peeked'), store.peek?.('unpeeked')])

      expect([found?.revision, found?.state?.revision, textOf(found?.state)]).toEqual([
        2,
        1,
        'one v2',
      ])
      expect(found?.tags).toEqual(['a, "b"', 'NULL'])
      expect(absent).toEqual({ revision: 0, state: undefined, tags: [], generation: 0 })
      expect(await store.load('peeked', 4)).toEqual({ type: 'Fenced', epoch: 5 })
      expect(await store.write(write('peeked', 2, '', { epoch: 5, state: null }))).toEqual({
        type: 'Written',
      })
      expect(await store.peek?.('peeked')).toEqual({ ...absent, revision: 3 })
      expect(await store.write(write('unpeeked', 0, 'first'))).toEqual({ type: 'Written' })
    })

    it('peek() returns a higher generation for an entity that was removed and created again', async () => {
      const fence = (generation: number) => ({ group: 'peeked group', generation })
      await store.write(write('reborn', 0, 'first', { fence: fence(0) }))
      const first = await store.peek?.('reborn')
      await store.write(write('reborn', 1, '', { fence: fence(0), state: null, removes: true }))
      await store.write(write('reborn', 0, 'second', { fence: fence(1) }))

      expect(first).toMatchObject({ revision: 1, generation: 0 })
      expect(await store.peek?.('reborn')).toMatchObject({ revision: 1, generation: 1 })
    })

    it('the store accepts a write from a newer epoch without a prior load, and then fences the older epoch', async () => {
      await store.write(write('unloaded', 0, 'one', { epoch: 1 }))
      await store.write(write('unloaded', 1, 'two', { epoch: 2 }))

      expect(await store.write(write('unloaded', 2, 'three', { epoch: 1 }))).toMatchObject({
        type: 'Fenced',
      })
    })

    it('the store returns events in order, and keeps the last snapshot when later writes add only events', async () => {
      const events = (...texts: string[]) => ({
        state: undefined,
        events: texts.map((text) => encoded(text)),
      })
      await store.write(write('sourced', 0, '', events('one', 'two')))
      await store.write(write('sourced', 2, '', { ...events('three'), state: encoded('1+2+3', 2) }))
      await store.write(
        write('sourced', 3, '', events(...Array.from({ length: 9 }, (_, i) => String(i)))),
      )

      expect(await stateOf('sourced')).toEqual([12, '1+2+3 v2'])
      expect(await store.load('sourced', 0)).toMatchObject({ state: { revision: 3 } })
      expect(await eventsOf('sourced', 1, 3)).toEqual([
        [2, 'two v1'],
        [3, 'three v1'],
        [4, '0 v1'],
      ])
      expect(await eventsOf('sourced', 11)).toEqual([[12, '8 v1']])
      expect(await store.write(write('sourced', 11, '', events('late')))).toMatchObject({
        revision: 12,
      })
    })

    it('the store deletes events up to the revision given by forgetUpTo', async () => {
      const events = ['one', 'two', 'three'].map((text) => encoded(text))
      await store.write(write('forgetful', 0, '', { events, state: undefined }))
      await store.write(write('forgetful', 3, 'all', { events: [encoded('four')], forgetUpTo: 2 }))

      expect(await eventsOf('forgetful')).toEqual([
        [3, 'three v1'],
        [4, 'four v1'],
      ])
    })

    it('the store keeps the revision when it deletes a state and its events, so that a stale write still conflicts', async () => {
      await store.write(write('deleted', 0, 'one', { events: [encoded('event')], tags: ['gone'] }))
      await store.write(write('deleted', 1, '', { state: null, forgetUpTo: 1 }))

      expect(await stateOf('deleted')).toEqual([2, undefined])
      expect(await eventsOf('deleted')).toEqual([])
      expect(await store.ids({ tag: 'gone', limit: 10 })).toEqual([])
      expect(await store.write(write('deleted', 0, 'late'))).toMatchObject({ type: 'Conflict' })
      expect(await store.write(write('deleted', 2, 'again'))).toEqual({ type: 'Written' })
      expect(await stateOf('deleted')).toEqual([3, 'again v1'])
    })

    it('ids() finds entities by the tags of their latest write, page by page', async () => {
      for (const id of ['tagged-1', 'tagged-2', 'tagged-3', 'tagged-4']) {
        await store.write(write(id, 0, 'one', { tags: ['red', 'round'] }))
      }
      await store.write(write('tagged-2', 1, 'two', { tags: ['blue'] }))
      await store.write(write('tagged-4', 1, '', { state: null, tags: [] }))

      expect(await store.ids({ tag: 'red', limit: 10 })).toEqual(['tagged-1', 'tagged-3'])
      expect(await store.ids({ tag: 'blue', limit: 10 })).toEqual(['tagged-2'])
      expect(await store.ids({ tag: 'red', limit: 1 })).toEqual(['tagged-1'])
      expect(await store.ids({ tag: 'red', after: 'tagged-1', limit: 9 })).toEqual(['tagged-3'])
      expect(await store.ids({ tag: 'none', limit: 10 })).toEqual([])
      expect(await store.ids({ after: 'tagged-', limit: 3 })).toEqual([
        'tagged-1',
        'tagged-2',
        'tagged-3',
      ])
    })

    it('due() lists entities page by page, ordered by the dueAt of their latest write and then by id', async () => {
      const late = 1_798_000_000_001
      const times = { b: 20, a: 20, c: 0, d: late, e: -5, moved: 1, cleared: 2 }
      await Promise.all(
        Object.entries(times).map(([id, dueAt]) => store.write(write(id, 0, '', { dueAt }))),
      )
      await store.write(write('moved', 1, '', { dueAt: 100 }))
      await store.write(write('cleared', 1, ''))
      await store.write(write('a', 7, 'conflict', { dueAt: 3 }))
      await store.load('b', 2)
      const due = async (until: number, limit: number, after?: { dueAt: number; id: string }) =>
        (await store.due?.({ until, limit, after }))?.map(({ id, dueAt }) => `${id} ${dueAt}`)

      expect(await due(20, 9)).toEqual(['e -5', 'c 0', 'a 20', 'b 20'])
      expect(await due(20, 3)).toEqual(['e -5', 'c 0', 'a 20'])
      expect(await due(late - 0.5, 9, { dueAt: 20, id: 'a' })).toEqual(['b 20', 'moved 100'])
      expect(await due(Infinity, 9, { dueAt: 50, id: '' })).toEqual(['moved 100', `d ${late}`])
    })

    it('the store applies forgetUpTo to events in the same write, and accepts a state of zero bytes', async () => {
      const events = ['one', 'two', 'three'].map((text) => encoded(text))
      await store.write(write('brief', 0, '', { events, forgetUpTo: 2 }))

      expect(await eventsOf('brief')).toEqual([[3, 'three v1']])
      expect(await stateOf('brief')).toEqual([3, ' v1'])
    })

    it('the store returns a separate outcome for each of several concurrent writes', async () => {
      await store.load('mixed-fenced', 2)
      const outcomes = await Promise.all([
        store.write(write('mixed-z', 0, 'z')),
        store.write(write('mixed-fenced', 0, '')),
        store.write(write('mixed-conflict', 4, '')),
        store.write(write('mixed-bad', 0, '', { tags: ['\0'.repeat(3_000)] })),
        store.write(write('mixed-a', 0, 'a')),
      ])

      const bad = store.name === 'memory' ? 'Written' : 'Refused'
      expect(outcomes.map(({ type }) => type)).toEqual([
        'Written',
        'Fenced',
        'Conflict',
        bad,
        'Written',
      ])
      expect([await stateOf('mixed-a'), await stateOf('mixed-z')]).toEqual([
        [1, 'a v1'],
        [1, 'z v1'],
      ])
    })

    it('ids() returns nothing for a tag or cursor that is empty, malformed or too long', async () => {
      for (const odd of ['', 'a\0', '\uD800', '€'.repeat(5_000)]) {
        expect(await store.ids({ tag: odd, limit: 9 })).toEqual([])
        expect(await store.ids({ tag: 'none', after: odd, limit: 9 })).toEqual([])
      }
    })

    it('the store keeps all of 1,000 concurrent writes to different entities', async () => {
      const ids = Array.from({ length: 1_000 }, (_, i) => `many-${i}`)
      const outcomes = await Promise.all(ids.map((id) => store.write(write(id, 0, id))))

      expect(new Set(outcomes.map(({ type }) => type))).toEqual(new Set(['Written']))
      const states = await Promise.all(ids.map((id) => stateOf(id)))
      expect(states).toEqual(ids.map((id) => [1, `${id} v1`]))
    })

    it("the store replaces 1,000 of an entity's 40,000 tags, and keeps the rest", async () => {
      const tags = Array.from({ length: 41_000 }, (_, i) => `label-${i}`)
      await store.write(write('labelled', 0, '', { tags: tags.slice(0, 40_000) }))
      await store.write(write('labelled', 1, '', { tags: tags.slice(0, 40_000) }))
      await store.write(write('labelled', 2, '', { tags: tags.slice(1_000).toReversed() }))
      const found = await Promise.all(
        [0, 999, 1_000, 40_999].map((i) => store.ids({ tag: `label-${i}`, limit: 9 })),
      )

      expect(found).toEqual([[], [], ['labelled'], ['labelled']])
    })

    aStoreWithRows(() => store, modelSeeds)
    aStoreWithIndexes(() => store)
  })
}
