import { join } from 'node:path'
import type { IndexStore, PersistenceStore } from '@troupe/persistence'
import { lmdbLayout } from '@troupe/persistence/lmdb/spi'
import { open } from 'lmdb'
import { describe, expect, it } from 'vitest'
import { openStore } from '../../../packages/troupe/src/store/open-store.ts'
import { begun, completed, idsIn, indexed } from '../../persistence/index-conformance.ts'
import { contentOf, imported, KINDS, useStores } from '../support/transfers.ts'

const { newStore, exported } = useStores()

async function using<T>(
  setting: string,
  use: (indexes: IndexStore, store: PersistenceStore) => Promise<T>,
): Promise<T> {
  const store = await openStore(setting)
  try {
    return await use(store.stateIndexes as IndexStore, store)
  } finally {
    await store.close()
  }
}

it.each(KINDS.flatMap((from) => KINDS.map((to) => [from, to] as const)))(
  "exporting a store and importing it preserves the index entries and each index's completeness (from %s to %s)",
  async (from, to) => {
    const source = await newStore(from)
    await using(source, async (indexes, store) => {
      for (const [id, key] of Object.entries({
        't|a': '02',
        't|é': '01',
        't|c': undefined,
        'u|a': null,
      }))
        await store.write(indexed(id, 0, key))
      await completed(indexes, 't|i')
      await begun(indexes, 'u|i')
    })
    const file = await exported(source)
    const target = await imported(await newStore(to), file)

    expect(contentOf(await exported(target))).toEqual(contentOf(file))
    await using(target, async (indexes, store) => {
      expect(await idsIn(indexes, 't|i')).toEqual(['t|é', 't|a'])
      expect(await idsIn(indexes, 'u|i')).toBeUndefined()
      expect((await indexes.missing('t|i', '', 9)).ids).toEqual([])
      expect((await store.peek?.('t|a'))?.tags).toEqual(['t'])
      await store.write(indexed('t|é', 1, '03'))
      expect(await idsIn(indexes, 't|i')).toEqual(['t|a', 't|é'])
    })
  },
)

describe('state indexes in a folder store', () => {
  /** Deletes an entity as release 0.2.0 does, which knows only the older tables. */
  async function oldDelete(folder: string, id: string) {
    const root = open({ path: join(folder, 'state.mdb'), ...lmdbLayout.MODE })
    const { heads, states, tags } = lmdbLayout.openTables(root)
    root.transactionSync(() => {
      heads.putSync(id, { revision: 2, epoch: 1, tags: [], isKept: false })
      states.removeSync(id)
      tags.removeSync(['t', id])
    })
    await root.close()
  }

  it('are incomplete until rebuilt after a write in the format of release 0.2.0, which skips the index tables', async () => {
    const folder = await newStore('folder')
    await using(folder, async (indexes, store) => {
      for (const id of ['t|a', 't|b']) await store.write(indexed(id, 0, id === 't|a' ? '01' : '02'))
      await completed(indexes, 't|i')
    })
    expect(await using(folder, (indexes) => idsIn(indexes, 't|i'))).toEqual(['t|a', 't|b'])
    await oldDelete(folder, 't|a')

    expect(contentOf(await exported(folder)).join()).not.toContain('"kind":"index"')
    await using(folder, async (indexes, store) => {
      expect(await idsIn(indexes, 't|i', { from: '02' })).toBeUndefined()
      await store.write(indexed('t|b', 1, '02'))
      expect(await indexes.rounds()).toEqual([])
      expect((await indexes.missing('t|i', '', 9)).ids).toEqual(['t|a'])
      await store.write(indexed('t|a', 2, null, { state: null }))
      await completed(indexes, 't|i')
      expect(await idsIn(indexes, 't|i')).toEqual(['t|b'])
    })
  })
})
