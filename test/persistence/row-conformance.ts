import { createHash } from 'node:crypto'
import type {
  Due,
  Loaded,
  PersistenceStore,
  Row,
  RowChange,
  RowStore,
  Write,
} from '@troupe/persistence'
import { beforeEach, describe, expect, it } from 'vitest'
import { StoreModel } from './store-model.ts'

const WRITTEN = { type: 'Written' }
const ALL = { from: '', to: '\u{10FFFF}'.repeat(300), limit: 1_000_000, bytesMax: Infinity }

export const put = (key: string, text = key): RowChange => ({
  type: 'Put',
  key,
  bytes: Buffer.from(text),
})

/** A write of a state in epoch 1, unless `more` says otherwise. */
export const change = (id: string, after: number, more: Partial<Write> = {}): Write => ({
  id,
  epoch: 1,
  after,
  events: [],
  state: { bytes: Uint8Array.of(1), version: 1 },
  forgetUpTo: 0,
  tags: [],
  ...more,
})

const textOf = (bytes: Uint8Array | undefined) => bytes && Buffer.from(bytes).toString()
const entriesOf = (rows: readonly Row[]) => rows.map(({ key, bytes }) => [key, textOf(bytes)])
const plain = (loaded: Loaded) =>
  loaded.type === 'Loaded' ? { ...loaded, state: textOf(loaded.state?.bytes) } : loaded

/** Text that does not compress. */
function noise(seed: string, length: number): string {
  return createHash('shake256', { outputLength: length })
    .update(seed)
    .digest('base64url')
    .slice(0, length)
}

/** What a store with `rows` has to do. Skipped for a store without them. */
export function aStoreWithRows(current: () => PersistenceStore, modelSeeds: number[]): void {
  describe('the rows of a persistence store', () => {
    let store: PersistenceStore
    let rows: RowStore
    beforeEach(({ skip }) => {
      store = current()
      if (store.rows === undefined) skip()
      else rows = store.rows
    })
    const keysOf = async (id: string) => (await rows.range(id, ALL)).map(({ key }) => key)

    it('range() returns keys in the order of their UTF-8 bytes', async () => {
      const keys = ['', '\0', '\0\0', 'A', 'a', 'a\0', 'ab', 'é', '\uFEFF', '\uFFFF', '😀']
      await store.write(change('sorted', 0, { rows: keys.toReversed().map((key) => put(key)) }))

      expect(entriesOf(await rows.range('sorted', ALL))).toEqual(keys.map((key) => [key, key]))
      expect((await rows.get('sorted', keys)).map(textOf)).toEqual(keys)
    })

    it('a key of the maximum length can be stored under a very long entity id', async () => {
      const id = store.name === 'lmdb' ? '€'.repeat(650) : noise('id', 2_600)
      const key = noise('key', 1_024)

      expect(await store.write(change(id, 0, { rows: [put(key)], expiresAt: 7 }))).toEqual(WRITTEN)
      expect(await keysOf(id)).toEqual([key])
      expect(await rows.range(id, { ...ALL, from: `${key}\0` })).toEqual([])
      expect(await rows.expiring({ until: 7, limit: 9 })).toEqual([{ id, dueAt: 7 }])
    })

    it('invalid writes are refused, while a valid write in the same batch is stored', async () => {
      const invalid: Partial<Write>[] = [
        { rows: [put('fine'), put('k'.repeat(1_025))] },
        { rows: [put('€'.repeat(342))] },
        { rows: [{ type: 'Delete', key: '\uD800' }] },
        { rows: [{ type: 'DeleteRange', from: '', to: '\uDFFF' }] },
        { expiresAt: 0.5 },
        { removes: true, state: null },
        { removes: true, fence: { group: 'invalid', generation: 0 } },
        { fence: { group: 'invalid', generation: Number.NaN } },
        { fence: { group: 'invalid', generation: -1 } },
      ]
      const outcomes = await Promise.all([
        ...invalid.map((more) => store.write(change('invalid', 0, more))),
        store.write(change('valid', 0, { rows: [put('\uFFFD')] })),
      ])

      expect(outcomes.map(({ type }) => type)).toEqual([...invalid.map(() => 'Refused'), 'Written'])
      expect(await keysOf('invalid')).toEqual([])
      expect(await rows.get('valid', ['\uD800', 'k'.repeat(5_000)])).toEqual([undefined, undefined])
      expect(await rows.get('valid', [])).toEqual([])
      await expect(rows.range('valid', { ...ALL, from: '\uD800' })).rejects.toMatchObject({
        code: 'INVALID_ID',
      })
    })

    it('one write can store 20,000 rows that total 16 MiB, and one write can delete thousands of them', async () => {
      const keys = Array.from({ length: 20_000 }, (_, i) => `k${100_000 + i}`)
      const fence = { group: 'large', generation: 0 }
      const puts = keys.map((key) => put(key, key.repeat(120)))
      await store.write(change('large', 0, { fence, rows: puts }))
      expect(await keysOf('large')).toEqual(keys)
      const last = await rows.range('large', { ...ALL, bytesMax: 600_000, reverse: true })
      expect(last.map(({ key }) => key)).toEqual(keys.slice(-715).toReversed())

      const deletes = keys
        .slice(0, 15_000)
        .map((key, i): RowChange =>
          i < 5_000 ? { type: 'Delete', key } : { type: 'DeleteRange', from: 'k105000', to: key },
        )
      await store.write(change('large', 1, { fence, rows: deletes }))
      expect(await keysOf('large')).toEqual(keys.slice(14_999))
      await store.write(change('large', 2, { fence, state: null, removes: true }))
      expect(await keysOf('large')).toEqual([])
    })

    it('concurrent get() calls each return the values of their own entity', async () => {
      const ids = Array.from({ length: 300 }, (_, i) => `getter-${i}`)
      await Promise.all(ids.map((id) => store.write(change(id, 0, { rows: [put('k', id)] }))))
      const values = await Promise.all(ids.map((id) => rows.get(id, ['none', 'k', 'k'])))

      expect(values.map((each) => each.map(textOf))).toEqual(ids.map((id) => [undefined, id, id]))
    })

    it('expiring() lists entities with an expiry time in that order, page by page, while due() omits them', async () => {
      const times = { 'expires-b': -20, 'expires-a': -20, 'expires-c': -30, 'expires-d': -10 }
      for (const [id, expiresAt] of Object.entries(times))
        await store.write(change(id, 0, { expiresAt }))
      const page = async (after?: Due) =>
        (await rows.expiring({ until: -20, limit: 2, after })).map(({ id }) => id)

      expect(await page()).toEqual(['expires-c', 'expires-a'])
      expect(await page({ id: 'expires-a', dueAt: -20 })).toEqual(['expires-b'])
      expect(await store.due?.({ until: -10, limit: 9 })).toEqual([])
    })

    it('a load fences older epochs for all ids in its group, and creates a record for its own id only if claimsId is set', async () => {
      await store.load('only-read', 5, { group: 'readers', claimsId: false })
      await store.load('claimed', 5, { group: 'readers', claimsId: true })
      const fence = { group: 'readers', generation: 0 }

      expect(await store.write(change('never-read', 0, { epoch: 4, fence }))).toEqual({
        type: 'Fenced',
        epoch: 5,
      })
      expect(await store.load('only-read', 0)).toMatchObject({ type: 'Loaded' })
      expect(await store.load('claimed', 0)).toEqual({ type: 'Fenced', epoch: 5 })
    })

    it('a delayed write cannot revive a removed entity or change a new entity with the same id', async () => {
      const [first, second] = [0, 1].map((generation) => ({
        fence: { group: 'revived', generation },
      }))
      const creation = change('revived', 0, first)
      const removal = change('revived', 1, { ...first, state: null, removes: true })
      await store.write(creation)
      await store.write(removal)

      expect(await store.write(creation)).toEqual({ type: 'Conflict', revision: 0, generation: 1 })
      expect(await store.write(removal)).toStrictEqual({ type: 'Conflict', revision: 0 })
      expect(await store.write(change('revived', 0, second))).toEqual(WRITTEN)
      for (const delayed of [removal, change('revived', 1, first)])
        expect(await store.write(delayed)).toStrictEqual({ type: 'Conflict', revision: 1 })
    })

    it('a record from a group with a higher generation can be changed and removed, and its id gets a later generation', async () => {
      const fenceIn = async (group: string) => {
        const loaded = await store.load('regrouped', 1, { group, claimsId: false })
        return { fence: { group, generation: (loaded as { generation: number }).generation } }
      }
      const removal = { state: null, removes: true }
      for (let lives = 0; lives < 3; lives++) {
        await store.write(change('regrouped', 0, await fenceIn('before')))
        if (lives < 2)
          await store.write(change('regrouped', 1, { ...(await fenceIn('before')), ...removal }))
      }

      const moved = await fenceIn('after')
      expect(moved.fence.generation).toBe(2)
      expect(await store.write(change('regrouped', 1, moved))).toEqual(WRITTEN)
      expect(await store.write(change('regrouped', 2, { ...moved, ...removal }))).toEqual(WRITTEN)
      expect(await store.write(change('regrouped', 0, await fenceIn('after')))).toEqual(WRITTEN)

      expect(await store.peek?.('regrouped')).toMatchObject({ generation: 3 })
      expect(await store.write(change('regrouped', 1, moved))).toEqual({
        type: 'Conflict',
        revision: 1,
      })
    })

    it.each(modelSeeds)(
      'random loads and writes give the same results as a reference model, seed %i',
      async (seed) => {
        const model = new StoreModel()
        const calls = new Calls(seed, model)
        const outcomes = new Set<string>()
        const own = (page: readonly Due[] = []) => page.filter(({ id }) => calls.ids.includes(id))
        const allTimes = { until: Infinity, after: { dueAt: 999, id: '' }, limit: 999 }
        for (let step = 0; step < 300; step++) {
          const at = `step ${step}`
          if (calls.below(4) === 0) {
            const load = calls.load()
            expect(plain(await store.load(...load)), at).toEqual(plain(model.load(...load)))
            continue
          }
          const write = calls.write()
          const { id } = write
          const outcome = await store.write(write)
          expect(outcome, at).toStrictEqual(model.write(write))
          const isRemoved = outcome.type === 'Written' && write.removes === true
          outcomes.add(isRemoved ? 'Removed' : 'generation' in outcome ? 'Stale' : outcome.type)

          const range = calls.range()
          const stored = new Map(model.rows(id).map(({ key, bytes }) => [key, textOf(bytes)]))
          const [values, page, events, tagged, due, expiring] = await Promise.all([
            rows.get(id, KEYS),
            rows.range(id, range),
            store.events(id, 0, 999),
            store.ids({ tag: calls.tag, limit: 99 }),
            store.due?.(allTimes),
            rows.expiring(allTimes),
          ])
          expect(values.map(textOf), at).toEqual(KEYS.map((key) => stored.get(key)))
          expect(entriesOf(page), at).toEqual(entriesOf(model.range(id, range)))
          expect(
            events.map(({ revision }) => revision),
            at,
          ).toEqual(model.eventRevisions(id))
          expect(tagged, at).toEqual(model.tagged(calls.tag))
          expect(own(due), at).toEqual(model.times('dueAt'))
          expect(own(expiring), at).toEqual(model.times('expiresAt'))
        }

        expect(outcomes).toEqual(new Set(['Written', 'Removed', 'Conflict', 'Stale', 'Fenced']))
      },
    )
  })
}

const LONG = 'a'.repeat(1_024)
const KEYS = ['', '\0', 'a', 'a\0', 'a\0b', LONG, 'ab', 'b', 'é', '\uE000', '\uFFFF', '😀']
const BOUNDS = [...KEYS, `${LONG}\0`, LONG.repeat(3), 'aa', '\u{10FFFF}']

/** Generates calls: mostly those of the current owner, and some that are stale or delayed. */
class Calls {
  readonly ids: readonly string[]
  readonly tag: string
  readonly #seed: number
  readonly #model: StoreModel
  readonly #sent: Write[] = []
  #count = 0
  #epoch = 0

  constructor(seed: number, model: StoreModel) {
    this.#seed = seed
    this.#model = model
    this.tag = `model-${seed}`
    this.ids = ['a', 'ab', 'b', 'bb', 'bc'].map((name) => `${this.tag}|${name}`)
  }

  below(limit: number): number {
    const digest = createHash('md5')
      .update(`${this.#seed} ${this.#count++}`)
      .digest()
    return digest.readUInt32BE() % limit
  }

  load(): Parameters<PersistenceStore['load']> {
    const id = this.#pick(this.ids)
    const fence = { group: groupOf(id), claimsId: this.below(3) === 0 }
    return [id, this.#nextEpoch(), this.below(8) === 0 ? undefined : fence]
  }

  write(): Write {
    if (this.#sent.length > 0 && this.below(5) === 0) return this.#pick(this.#sent.slice(-20))
    const id = this.#pick(this.ids)
    const group = groupOf(id)
    const generation = Math.max(
      0,
      this.#model.group(group).generation + this.#pick([0, 0, 0, 0, 0, -1, -1, 1]),
    )
    const removes = this.below(5) === 0
    const state = removes || this.below(10) === 0 ? null : { bytes: this.#value(), version: 1 }
    const write = change(id, this.#model.revision(id) + this.#pick([0, 0, 0, 0, 0, 0, 0, 1]), {
      epoch: this.#nextEpoch(),
      state,
      events: state !== null && this.below(3) === 0 ? [state] : [],
      tags: state !== null && this.below(3) > 0 ? [this.tag] : [],
      dueAt: this.#pick([undefined, 1_000, 1_001]),
      expiresAt: this.#pick([undefined, 1_000, 1_000, 1_001]),
      rows: Array.from({ length: this.below(12) }, () => this.#rowChange()),
      ...((removes || this.below(10) > 0) && { fence: { group, generation }, removes }),
    })
    this.#sent.push(write)
    return write
  }

  range() {
    return {
      from: this.below(2) === 0 ? '' : this.#pick(BOUNDS),
      to: this.#pick(BOUNDS),
      limit: this.#pick([1, 2, 99]),
      bytesMax: this.#pick([0, 4, 8, Infinity]),
      reverse: this.below(2) === 0,
    }
  }

  #rowChange(): RowChange {
    const kind = this.below(8)
    if (kind === 0) return { type: 'DeleteRange', from: this.#pick(BOUNDS), to: this.#pick(BOUNDS) }
    const key = this.#pick(KEYS)
    return kind === 1 ? { type: 'Delete', key } : { type: 'Put', key, bytes: this.#value() }
  }

  #value(): Uint8Array {
    return Buffer.from(String(this.#count).slice(0, this.below(5)))
  }

  #nextEpoch(): number {
    if (this.below(8) === 0) this.#epoch++
    return Math.max(0, this.#epoch - this.#pick([0, 0, 0, 0, 1, 2]))
  }

  #pick<T>(values: readonly T[]): T {
    return values[this.below(values.length)] as T
  }
}

function groupOf(id: string): string {
  return id.slice(0, id.indexOf('|') + 2)
}
