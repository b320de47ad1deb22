import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { TIMELINE } from '../../../packages/troupe/src/store/coordination/records.ts'
import { CulpritList } from '../../../packages/troupe/src/crash-guard/culprit-list.ts'
import {
  CONVERSATION,
  CULPRIT,
  culpritKey,
  type Depot,
  fillDepot,
  KEYS,
  LARGE_CALLS,
  largeResult,
  MANY,
  RANKS,
  startDepot,
  withRecords,
} from '../../compat/depot.ts'
import { restore, unpack } from '../../compat/fixture.ts'
import { setsOf } from '../../compat/sets.ts'
import { FAR_FUTURE, valueIn } from '../../compat/shop.ts'
import { postgresPrograms } from '../support/postgres-server.ts'

const programs = postgresPrograms()
const POLL = { timeout: 50_000 }

it("an app resumes with its entity rows intact from a copy of a running app's store folder", async () => {
  const scratch = mkdtempSync(join(tmpdir(), 'troupe-rows-'))
  onTestFinished(() => rmSync(scratch, { recursive: true }))
  const [live, folder] = [join(scratch, 'live'), join(scratch, 'copy')]
  const { expected, stop } = await fillDepot({ folder: live })
  cpSync(live, folder, { recursive: true, filter: (file) => !file.endsWith('-lock') })
  const recordedAt = Date.now()
  await stop()
  await expectDepotContinues({ folder, expected: { ...expected, recordedAt } })
})

describe.each(setsOf('rows'))('entity rows written by release %s', (release) => {
  it('let the current code resume the app from a folder after a crash', () =>
    expectDepotContinues(unpack(release, 'rows')))

  it.skipIf(programs === undefined)(
    'let the current code resume the app from PostgreSQL after a crash',
    async () => expectDepotContinues(await restore(release, 'rows', programs as string)),
  )
})

async function expectDepotContinues({
  expected,
  ...where
}: ReturnType<typeof unpack> & { url?: string }) {
  const place = { ...where, ageMs: Date.now() - expected.recordedAt - 60_000 }
  const depot = await startDepot(place)
  onTestFinished(() => depot.stop())
  await withRecords(place, async (records) => {
    expect(await new CulpritList(records).read()).toEqual([{ ...CULPRIT, key: culpritKey() }])
    expect((await records.read(TIMELINE))?.value).toBe(`${expected.uid} ${depot.node.system.uid}`)
  })
  await expectWorkCompletesOnce(depot)
  // Skip the welcome frame. It holds no stored data, and the fixtures recorded it for a hello without flags.
  const replies = (await depot.converse(CONVERSATION)).slice(1)
  // A stream's last page has gained the era, from which a client makes cursors.
  const withoutEra = (reply: string) => reply.replace(/\],"era":"[\w-]+"\}$/, ']}')
  expect(replies.map(withoutEra)).toEqual(expected.replies.slice(1).map(withoutEra))
  await expectData(depot, valueIn(expected))
  const { ledger } = depot.node.client
  for (const each of LARGE_CALLS)
    expect(await ledger('large', { idempotencyKey: `${each}` }).noteLarge()).toBe(
      largeResult(each + 1),
    )
  expect(await ledger('large').get()).toHaveLength(LARGE_CALLS.length)

  // The rows of finished work are gone from the store too.
  const storedRuns = async () => {
    const request = { action: 'Rows', type: 'clerk', id: 'worker', after: undefined } as const
    const rows = (await depot.internals.repair(request)) as [key: string][]
    return rows.flatMap(([key]) => /^t\/(\w+)/.exec(key)?.[1] ?? [])
  }
  await expect.poll(storedRuns, POLL).toEqual(['giveUp'])
}

/** No clerk is called before its work is done, so only the store's index can have woken it. */
async function expectWorkCompletesOnce({ node, internals }: Depot): Promise<void> {
  const entries = (id: string) => node.client.ledger(id).get()
  const read = async () => ({
    rung: (await entries('rung')).map(String).sort(),
    retried: (await entries('retried')).map(String).sort(),
    sent: await entries('sent'),
    unconfirmed: await entries('unconfirmed'),
    charges: await entries('charges'),
    resumed: await entries('resumed'),
  })
  const done = {
    rung: KEYS,
    retried: KEYS,
    sent: MANY,
    unconfirmed: MANY,
    charges: ['once'],
    resumed: [{ steps: 1, attempt: 2 }],
  }
  await expect.poll(read, POLL).toEqual(done)
  // Before an inspection loads all rows, these are found by their keys.
  await node.client.clerk('ringer').cancel()
  const left = {
    sender: {},
    unconfirmed: {},
    ringer: {
      taskCount: 0,
      reminderCount: MANY.length - 1,
      reminders: MANY.slice(0, 50).map((each) => ({
        key: `far ${each}`,
        dueAt: FAR_FUTURE + each,
        everyMs: 86_400_000,
      })),
    },
    worker: { tasks: [{ name: 'giveUp', status: 'failed', attempt: 1 }] },
  }
  for (const [id, work] of Object.entries(left))
    await expect
      .poll(() => internals.inspect('clerk', id), POLL)
      .toMatchObject({ outboxCount: 0, ...work })
  expect(await read()).toEqual(done)
}

async function expectData({ node }: Depot, value: unknown): Promise<void> {
  const { shelf } = node.client
  const log = async (id: string, options = {}) =>
    (await all(shelf.stream(id, 'log', options))).map(({ seq, entry }) => [seq, entry])
  expect(await shelf('full').items()).toStrictEqual(KEYS.map((key) => [key, value]))
  expect(await log('full')).toStrictEqual(
    KEYS.slice(1).map((key, index) => [index + 3, { key, value }]),
  )
  await expect(log('full', { after: 1 })).rejects.toMatchObject({ code: 'STREAM_TRIMMED' })
  expect(await shelf('full').put('next', 0)).toBe(KEYS.length + 2)
  expect(await shelf('recreated').items()).toEqual([['after', 2]])
  expect(await log('recreated')).toEqual([[1, { key: 'after', value: 2 }]])

  const found = async (prefix: typeof RANKS) =>
    (await all(shelf.find('byRank', prefix as never))).map(({ id }) => id)
  for (const [index, rank] of RANKS.entries())
    expect(await found(['all', rank])).toEqual([`rank ${index}`])
  await shelf('rank 0').rank(0)
  expect(await found(['all'])).toEqual([1, 0, 2, 3, 4].map((index) => `rank ${index}`))
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = []
  for await (const item of items) list.push(item)
  return list
}
