import {
  appendFileSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  utimesSync,
} from 'node:fs'
import { join } from 'node:path'
import { Client } from 'pg'
import { storeLeases } from 'troupe'
import { describe, expect, it, onTestFinished } from 'vitest'
import { startAdServer } from '../../compat/ad-server.ts'
import { ALL_ACTIVE, RELOADING_NODE, startWithFile } from '../../compat/ad-takedowns.ts'
import { restore, unpack } from '../../compat/fixture.ts'
import type { Place } from '../../compat/formats.ts'
import { isAtLeast, RUNS_ALL_RELEASES } from '../../compat/releases/releases.ts'
import { setsOf } from '../../compat/sets.ts'
import {
  Ads,
  clientKey,
  FAR_FUTURE,
  IDEMPOTENCY_KEYS,
  LEASE,
  PATIENT,
  putAsReleasedNode,
  type Shop,
  startShop,
  Stock,
  storeOf,
  valueIn,
  Views,
} from '../../compat/shop.ts'
import { root } from '../../repo/repository.ts'
import { postgresPrograms } from '../support/postgres-server.ts'
import { succeed } from '../support/troupe-command.ts'

const programs = postgresPrograms()
const troupe = [process.execPath, join(root, 'packages/troupe/bin/troupe.js')]
const POLL = { timeout: 50_000 }

describe.each(setsOf('app'))("an app's data written by release %s", (release) => {
  it('lets the current code resume the app from a folder after a crash', () =>
    expectAppContinues(unpack(release, 'app')))

  it.skipIf(programs === undefined)(
    'lets the current code resume the app from PostgreSQL after a crash',
    async () => expectAppContinues(await restore(release, 'app', programs as string)),
  )

  if (!RUNS_ALL_RELEASES && release !== setsOf('app').at(-1)) return
  it.skipIf(programs === undefined)(
    'lets the current code resume the app after an export and import',
    async () => {
      const { url, ...fixture } = await restore(release, 'app', programs as string)
      await succeed(fixture.folder, [...troupe, 'export', '--store', url, '--out', 'shop.jsonl'])
      await succeed(fixture.folder, [...troupe, 'import', '--store', 'store', 'shop.jsonl'])
      await expectAppContinues(fixture, { hasLease: false })
    },
  )
})

describe.each(setsOf('ad-admin'))('an ad server folder written by release %s', (release) => {
  it('keeps its catalog and spend under the current code, and old click links still work', async () => {
    const { folder, expected } = unpack(release, 'ad-admin')
    const server = await startAdServer(root, folder)
    onTestFinished(() => server.stop())
    expect(await server.catalog()).toMatchObject(expected.catalog)
    expect(await server.spent()).toBe(expected.spent)
    if (isAtLeast(release, '0.3.0'))
      expect(await server.report(expected.report.date)).toEqual(expected.report.rows)
    expect((await server.request(expected.clickUrl)).headers.get('location')).toBe(
      'https://tea.example/',
    )
    expect((await server.sell()).creativeId).toBe('compat-tea-box')
  })

  if (!isAtLeast(release, '0.9.0')) return
  // A retired entry expires in scenario time, which resumes where the fixture stopped.
  it('keeps its stored list of removed campaigns when the current code removes another campaign', async () => {
    const { folder } = unpack(release, 'ad-admin')
    const recorded = await retiredIn(folder)
    expect(recorded).toEqual([['house|compat-removed', expect.any(Number)]])

    const server = await startAdServer(root, folder)
    onTestFinished(() => server.stop())
    await server.admin('campaigns/compat-tea', 'DELETE')
    // A removal may reply before it is stored. A resume stores the pending removals first.
    await server.admin('campaigns/compat-paused/resume', 'POST')
    await server.stop()

    expect(await retiredIn(folder)).toEqual([...recorded, ['house|compat-tea', expect.any(Number)]])
  })
})

describe.each(setsOf('ad-takedowns'))(
  'an ad catalog with paused and removed campaigns, written by release %s',
  (release) => {
    it.each([
      [RELOADING_NODE, { 'paused-at-start': 'Active', 'removed-by-reload': 'Active' }],
      ['other', { 'paused-at-start': 'Active' }],
    ])(
      'a new catalog file reactivates a campaign paused by an earlier file, but not one paused through the API (node: %s, reactivated: %o)',
      async (name, undone) => {
        const { folder, expected } = unpack(release, 'ad-takedowns')
        expect(expected).toEqual({ 'paused-at-start': 'Paused', 'paused-by-api-too': 'Paused' })
        const server = await startWithFile(root, folder, name, ALL_ACTIVE)
        onTestFinished(() => server.stop())
        expect(await server.statuses()).toEqual({ ...expected, ...undone })
      },
    )
  },
)

/** Reads `retired` from the stored head of a stopped ad server's catalog. */
async function retiredIn(folder: string) {
  const file = join(folder, 'export.jsonl')
  await succeed(folder, [...troupe, 'export', '--store', folder, '--out', file])
  const lines = readFileSync(file, 'utf8').trim().split('\n')
  rmSync(file)
  return lines
    .map((line) => JSON.parse(line))
    .find(({ kind, id }) => kind === 'entity' && id === 'catalog|main').json.state.current.retired
}

async function expectAppContinues(
  { expected, ...where }: ReturnType<typeof unpack> & { url?: string },
  { hasLease = true } = {},
) {
  const place = { ...where, ageMs: Date.now() - expected.recordedAt - 60_000 }
  if (hasLease) await expectLeaseHeld(place)
  await expect(startShop(place, { name: 'other' })).rejects.toThrow('belongs to the app "shop"')
  const shop = await startShop(place)
  onTestFinished(() => shop.stop())
  // The slot of the crashed node in the roster names its durable keys.
  expect(shop.node.name).toBe(expected.slot)
  await expectWorkCompletesOnce(shop, valueIn(expected))
  await expectStates(shop, valueIn(expected))
  await expectRepeatsRecognized(shop, expected.deadline)
  adoptEdgeFiles(join(place.folder, 'device'))
  await expectEdgeSyncsOnce(shop, expected.replicaId)
}

async function expectLeaseHeld(place: Place): Promise<void> {
  const leases = await storeLeases(storeOf(place))
  try {
    // A lease expires by the store's clock, so its record is dated ahead.
    await postdateRecords(place)
    const owner = { address: '127.0.0.1:1', uid: 'other' } as never
    expect(await leases.lease(LEASE, owner).acquire()).toBe(false)
    expect(await leases.lease('another', owner).acquire()).toBe(true)
  } finally {
    await leases.close()
  }
}

async function postdateRecords({ folder, url }: Place): Promise<void> {
  if (url === undefined) {
    const records = join(folder, 'store/coordination')
    const tomorrow = new Date(Date.now() + 86_400_000)
    for (const file of readdirSync(records, { recursive: true, encoding: 'utf8' }))
      utimesSync(join(records, file), tomorrow, tomorrow)
    return
  }
  const client = new Client(url)
  await client.connect()
  try {
    await client.query(`update troupe.coordination set written_at = now() + interval '1 day'`)
  } finally {
    await client.end()
  }
}

/** No clerk is called before its work is done, so only the store's index can have woken it. */
async function expectWorkCompletesOnce({ node }: Shop, value: unknown): Promise<void> {
  const entries = (id: string) => node.client.ledger(id).get()
  const read = async () => ({
    rung: (await entries('rung')).map(String).sort(),
    ticks: await entries('ticks'),
    sent: await entries('sent'),
    charges: await entries('charges'),
    charged: await entries('charged'),
    unconfirmed: await entries('unconfirmed'),
  })
  const done = {
    rung: ['', 'größe', 'soon'],
    ticks: [1, 2, 3],
    sent: [1, value, 3],
    charges: ['once'],
    charged: [1],
    unconfirmed: ['once'],
  }
  await expect.poll(read, POLL).toEqual(done)
  const inspect = (id: string) =>
    (node as unknown as { inspect(type: string, id: string): Promise<unknown> }).inspect(
      'clerk',
      id,
    )
  for (const id of ['ticker', 'sender', 'charger', 'unconfirmed'])
    await expect.poll(() => inspect(id), POLL).toMatchObject({ reminderCount: 0, outboxCount: 0 })
  await expect
    .poll(() => inspect('ringer'), POLL)
    .toMatchObject({
      reminders: [{ name: 'ring', key: 'far', dueAt: FAR_FUTURE, everyMs: 86_400_000 }],
      outboxCount: 0,
    })
  expect(await read()).toEqual(done)
}

async function expectStates({ node }: Shop, value: unknown): Promise<void> {
  const { box } = node.client
  const list = async (query: { tag?: string }) => {
    const ids: string[] = []
    for await (const id of box.list(query)) ids.push(id)
    return ids
  }
  expect(await box('zoë|a/b').get()).toStrictEqual({
    writes: 1,
    value,
    tags: ['größe', 'even'],
  })
  expect(await list({})).toEqual(['client', 'keyed', 'plain', 'session', 'zoë|a/b'])
  expect(await list({ tag: 'größe' })).toEqual(['zoë|a/b'])
  expect(await box('plain').put(2)).toBe(2)
  expect(await list({ tag: 'even' })).toEqual(['zoë|a/b'])
}

async function expectRepeatsRecognized(shop: Shop, deadline: number): Promise<void> {
  const { box } = shop.node.client
  for (const [index, idempotencyKey] of IDEMPOTENCY_KEYS.entries())
    expect(await box('keyed', { idempotencyKey }).put(0)).toBe(index + 1)
  await expect(box('keyed', { idempotencyKey: IDEMPOTENCY_KEYS[0] }).put(1)).rejects.toMatchObject({
    code: 'IDEMPOTENCY_KEY_REUSED',
  })
  await box('deleted', { idempotencyKey: 'before' }).put(0)

  const retry = { isRetry: true, deadline }
  const first = { type: 'Result', value: '1' }
  expect(
    await putAsReleasedNode(shop, 'session', { ...retry, caller: 'first-node' }),
  ).toMatchObject(first)
  expect(
    await putAsReleasedNode(shop, 'client', {
      ...retry,
      caller: 'second-node',
      key: clientKey(deadline),
    }),
  ).toMatchObject(first)

  const writes = { keyed: IDEMPOTENCY_KEYS.length, deleted: 0, session: 1, client: 1 }
  for (const [id, count] of Object.entries(writes))
    expect((await box(id).get()).writes, id).toBe(count)
}

/** Each file ends with its inode number and creation time. With the old ones it would count as a copy. */
function adoptEdgeFiles(folder: string): void {
  for (const file of readdirSync(folder).map((name) => join(folder, name))) {
    const { size, ino, birthtimeNs } = statSync(file, { bigint: true })
    truncateSync(file, Number(size) - 16)
    appendFileSync(file, new Uint8Array(BigUint64Array.of(ino, birthtimeNs).buffer))
  }
}

async function expectEdgeSyncsOnce(shop: Shop, replicaId: string): Promise<void> {
  const { data } = shop.node
  const counts = (replica: Pick<typeof data, 'read'>) => [
    replica.read(Views)?.value,
    replica.read(Stock)?.value,
  ]
  expect(counts(data)).toEqual([5, -5])
  expect(data.read(Ads)?.has('thé')).toBe(true)
  await using device = await shop.openDevice()
  expect(device.replicaId).toBe(replicaId)
  expect(counts(device)).toEqual([7, -7])
  expect(device.read(Ads)?.has('thé')).toBe(true)
  device.connect()
  await device.whenSynced(PATIENT)
  expect(counts(data)).toEqual([7, -7])
}
