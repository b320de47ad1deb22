import type { Write } from '@troupe/persistence'
import { postgresStore } from '@troupe/persistence/postgres'
import pg from 'pg'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { postgresPrograms } from '../processes/support/postgres-server.ts'
import { CONVERSATION, startDepot } from './depot.ts'
import { restore, unpack } from './fixture.ts'
import { setsOf } from './sets.ts'
import { KEYED } from './tab.ts'
import { startTill } from './till.ts'

const programs = postgresPrograms()
const SINCE = { since: '0.13.0' }

describe.each(setsOf('calls', SINCE))('entities written by release %s', (release) => {
  for (const store of ['a folder', 'PostgreSQL']) {
    const reopen = async (afterMs: number) => {
      const { expected, ...where } =
        store === 'a folder'
          ? unpack(release, 'calls')
          : await restore(release, 'calls', programs as string)
      const till = await startTill({ ...where, ageMs: Date.now() - expected.recordedAt - afterMs })
      onTestFinished(() => till.stop())
      return { expected, client: till.node.client }
    }

    describe.skipIf(store === 'PostgreSQL' && programs === undefined)(`in ${store}`, () => {
      it('a field that the app has added since is filled, and one that the record lists as absent is not', async () => {
        const { tab } = (await reopen(1_000)).client
        const added = 'filled'
        expect(await tab('complete').get()).toEqual({ total: 1, bonus: 5, added })
        expect(await tab('deleted').get()).toEqual({ total: 0, added })
        expect(await tab('migrated').get()).toEqual({ total: 2, added })
        for (const id of ['deleted', 'migrated'])
          await expect(tab(id).raiseBonus()).rejects.toMatchObject({ code: 'INVALID_VALUE' })
      })

      it('a keyed call that is repeated 23 hours later gets its first result, its failure after a refund, or the UUID of its failed run', async () => {
        const { expected, client } = await reopen(23 * 3_600_000)
        expect(await client.tab('unchanged', KEYED).total()).toBe(0)
        expect(await client.tab('unchanged').total()).toBe(1)
        await expect(client.tab('refunded', KEYED).buy()).rejects.toMatchObject({
          code: 'REFUNDED',
        })
        expect(await client.tab('drawn', KEYED).draw()).toBe(expected.uuid)
      })

      it('a stream resumes after a stored cursor, unless its entity was deleted since', async () => {
        const { expected, client } = await reopen(1_000)
        const read = (after: string) =>
          Array.fromAsync(client.tab.stream('logged', 'log', { after }))
        const [first, second] = expected.cursors
        expect(await read(first)).toMatchObject([{ entry: 'second', cursor: second }])
        await expect(read(expected.staleCursor)).rejects.toMatchObject({ code: 'STREAM_RESET' })
      })
    })
  }
})

it.each(setsOf('rows', SINCE))(
  'the last page of a stream has its era in the live protocol, as in release %s',
  async (release) => {
    const { folder, expected } = unpack(release, 'rows')
    const depot = await startDepot({ folder, ageMs: Date.now() - expected.recordedAt - 60_000 })
    onTestFinished(() => depot.stop())
    const lastPages = (replies: string[]) =>
      replies.filter((reply) => /\],"era":"[\w-]+"\}$/.test(reply))
    expect(lastPages(expected.replies)).not.toEqual([])
    expect(lastPages(await depot.converse(CONVERSATION))).toEqual(lastPages(expected.replies))
  },
)

// A node does not replace `write_row`, so it must be able to call the one that the release has left.
it.skipIf(programs === undefined).each(setsOf('persistence', SINCE))(
  'a row is written through the function write_row that release %s has created',
  async (release) => {
    const store = postgresStore({
      url: (await restore(release, 'persistence', programs as string)).url,
    })
    onTestFinished(() => store.close())
    await store.open()
    const writeAfter = (after: number): Write => {
      const bytes = Buffer.from(`${after}`)
      const content = { state: { bytes, version: 1 }, events: [], forgetUpTo: 0, tags: [] }
      return { id: 'new', epoch: 1, after, ...content, rows: [{ type: 'Put', key: 'k', bytes }] }
    }
    await store.write(writeAfter(0))

    using sent = vi.spyOn(pg.Client.prototype, 'query')
    expect(await store.write(writeAfter(1))).toEqual({ type: 'Written' })
    expect(sent.mock.calls.map(([text]) => /write_\w+/.exec(text)?.[0])).toEqual(['write_row'])
    expect(await store.rows?.get('new', ['k'])).toEqual([Buffer.from('1')])
  },
)
