import { spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import type { PersistenceStore, Write } from '@troupe/persistence'
import { lmdbLayout } from '@troupe/persistence/lmdb/spi'
import { open } from 'lmdb'
import { describe, expect, it, onTestFinished } from 'vitest'
import {
  keyStoreOf,
  openAppStore,
  openStore,
  recordsOf,
} from '../../../packages/troupe/src/store/open-store.ts'
import { renameApp } from '../../../packages/troupe/src/store/coordination/records.ts'
import { Encoder } from '../../../packages/troupe/src/store/transfer/format.ts'
import type { Item } from '../../../packages/troupe/src/store/transfer/items.ts'
import { exportStore } from '../../../packages/troupe/src/store/transfer/transfer.ts'
import { unpack } from '../../compat/fixture.ts'
import { contentAfter } from '../../compat/formats.ts'
import { RUNS_ALL_RELEASES } from '../../compat/releases/releases.ts'
import { FIXTURES, setsOf } from '../../compat/sets.ts'
import { root } from '../../repo/repository.ts'
import { pgBouncer } from '../support/postgres-server.ts'
import {
  contentOf,
  imported,
  itemsIn,
  type Kind,
  KINDS,
  programs,
  sql,
  useStores,
} from '../support/transfers.ts'
import { sampleFolder, troupe, troupeStart } from '../support/troupe-command.ts'

const { newPath, newStore, exported, server } = useStores()
const FROZEN = join(FIXTURES, 'export-1/store.jsonl')
const DIRECTIONS = KINDS.flatMap((from) => KINDS.map((to) => [from, to] as const))
const IDS = ['a|1', 'a|zoë/😀', 'a|gone', 'a|events', `a|${'\u0001é'.repeat(50)}`]
const value = (text: string | Buffer, version = 1) => ({ bytes: Buffer.from(text), version })

function writeOf(id: string, change: Partial<Write>): Write {
  return {
    id,
    epoch: 9,
    after: 0,
    events: [],
    state: value('{}'),
    forgetUpTo: 0,
    tags: ['a'],
    ...change,
  }
}

async function using<T>(setting: string, use: (store: PersistenceStore) => Promise<T>): Promise<T> {
  const store = await openStore(setting)
  try {
    return await use(store)
  } finally {
    await store.close()
  }
}

async function write(setting: string, writes: readonly Write[]): Promise<string> {
  await using(setting, async (store) => {
    for (const each of writes) expect(await store.write(each)).toEqual({ type: 'Written' })
  })
  return setting
}

/** Does what a node does first. */
async function claim(setting: string, app = 'shop'): Promise<void> {
  const { store, records } = await openAppStore(setting, app)
  await Promise.all([store.close(), records?.close()])
}

/** Something of everything that a store holds. The frozen file is an export of it. */
async function sampleStore(kind: Kind): Promise<string> {
  const setting = await newStore(kind)
  await claim(setting)
  const fence = { group: 'a|7', generation: 0 }
  await using(setting, (store) => store.load('a|only-read', 9, { group: 'a|7', claimsId: true }))
  await write(setting, [
    writeOf('a|removed', { fence }),
    writeOf('a|removed', { fence, after: 1, state: null, removes: true }),
    writeOf('a|1', {
      fence: { ...fence, generation: 1 },
      state: value('{"big":12345678901234567890, "one":1.0}', 3),
      tags: ['a', 'a|größe'],
      dueAt: 1_800_000_000_123,
      expiresAt: 1_900_000_000_000,
      rows: ['', 'r/\0', 'r/😀', 'k'.repeat(1_024)].map((key, i) => ({
        type: 'Put',
        key,
        bytes: Buffer.alloc(i, 0xfe),
      })),
    }),
    writeOf('a|zoë/😀', { state: value(Buffer.of(0, 10, 255)), dueAt: -5 }),
    writeOf('a|gone', {}),
    writeOf('a|gone', { after: 1, state: null }),
    writeOf('a|events', { events: [value('1'), value('"two"', 2)], state: value('') }),
    writeOf('a|events', { after: 2, events: [value('{\n}')], state: undefined, forgetUpTo: 1 }),
    writeOf(IDS[4]!, { events: [value('null')], state: undefined }),
  ])
  for (const slot of ['web-1/é', 'node-10', 'node-2']) {
    const keys = await keyStoreOf(setting, slot)
    await keys.load()
    await keys.write(
      new Map([
        [0, Buffer.from(slot)],
        [2 ** 40 + 1, Buffer.alloc(5_000, 1)],
      ]),
    )
    await keys.close()
  }
  const records = await recordsOf(setting, true)
  await records.swap('culprits', 0, '{"format":1,"culprits":[]}')
  await records.swap('lease mail', 0, 'a node')
  await records.swap(
    'roster',
    0,
    JSON.stringify({
      format: 1,
      nodes: [{ slot: 'web-1/é', isMember: true }],
      vacant: ['no-keys'],
    }),
  )
  await records.close()
  return setting
}

/** Everything that the interfaces of the stores return. */
async function observed(setting: string, epoch: number) {
  const times = { until: Infinity, limit: 99 }
  const all: unknown[] = await using(setting, async (store) => [
    await store.ids({ limit: 99 }),
    await store.ids({ tag: 'a', limit: 99 }),
    await store.ids({ tag: 'a|größe', limit: 99 }),
    await store.due?.(times),
    await store.rows?.expiring(times),
    await Promise.all(
      IDS.map(async (id) => [
        await store.load(id, epoch),
        await store.events(id, 0, 99),
        await store.rows?.range(id, { from: '', to: '\u{10FFFF}', limit: 99, bytesMax: 1e6 }),
      ]),
    ),
  ])
  for (const slot of ['web-1/é', 'node-10', 'node-2']) {
    const keys = await keyStoreOf(setting, slot)
    all.push([...(await keys.load())].toSorted(([one], [other]) => one - other))
    await keys.close()
  }
  return JSON.parse(JSON.stringify(all))
}

function fileOf(items: Iterable<Item>): string {
  const file = newPath()
  const encoder = new Encoder((bytes) => fs.appendFileSync(file, bytes), '')
  for (const item of items) encoder.add(item)
  encoder.finish()
  return file
}

/** More than one batch of an import. */
function largeFile(): string {
  const bytes = Buffer.from(JSON.stringify('x'.repeat(4_000)))
  const entities = Array.from({ length: 3_000 }, (_, i): Item => ({
    kind: 'entity',
    id: `a|${i}`,
    revision: 1,
    tags: ['a'],
    version: 1,
    stateRevision: 1,
    bytes,
  }))
  return fileOf([
    { kind: 'setting', name: 'app', value: 'shop' },
    { kind: 'key', slot: 'n', number: 0, bytes },
    { kind: 'slot', slot: 'n' },
    ...entities,
  ])
}

function failLate(phase: string, _counts: unknown, share: number | undefined): void {
  if (phase === 'Importing' && share === 1) throw new Error('interrupted')
}

/** The files of a folder without those of locks, or a dump of a database. */
function snapshotOf(setting: string): unknown {
  if (setting.startsWith('postgres')) {
    const { stdout } = spawnSync(join(programs!, 'pg_dump'), [setting], { encoding: 'utf8' })
    return stdout.replaceAll(/^\\(un)?restrict .*/gm, '')
  }
  if (!fs.existsSync(setting)) return undefined
  return fs
    .readdirSync(setting, { recursive: true, encoding: 'utf8' })
    .filter((name) => !name.endsWith('-lock') && fs.statSync(join(setting, name)).isFile())
    .map((name) => [name, fs.readFileSync(join(setting, name), 'base64')])
}

describe.each(DIRECTIONS)('exporting from %s and importing into %s', (from, to) => {
  it("copies the stored data, but not the source's fencing epochs, leases or store identity", async () => {
    const source = await sampleStore(from)
    const file = await exported(source)
    const target = await imported(await newStore(to), file)
    expect(contentOf(file)).toEqual(contentOf(FROZEN))
    const again = await exported(target)
    expect(contentOf(again)).toEqual(contentOf(file))
    if (from === to) expect(itemsIn(again)).toEqual(itemsIn(file))
    expect(await observed(target, 1)).toEqual(await observed(source, 9))

    const records = await recordsOf(target, true)
    onTestFinished(() => records.close())
    expect(await records.read('lease mail')).toBeUndefined()
    expect(JSON.parse((await records.read('roster'))!.value)).toMatchObject({
      nodes: [],
      vacant: ['web-1/é', 'node-2', 'node-10'],
    })
    await expect(claim(target, 'other')).rejects.toThrow('belongs to the app "shop"')
    const identity = await using(source, async (store) => store.identity)
    await using(target, async (store) => {
      expect(store.identity).not.toBe(identity)
      const fence = { group: 'a|7', generation: 0 }
      expect(await store.load('a|1', 1, { ...fence, claimsId: false })).toMatchObject({
        generation: 0,
      })
      const change = writeOf('a|1', { epoch: 1, after: 1, fence, tags: ['new'] })
      expect(await store.write(change)).toEqual({ type: 'Written' })
      expect(await store.ids({ tag: 'new', limit: 9 })).toEqual(['a|1'])
      expect(await store.ids({ tag: 'a|größe', limit: 9 })).toEqual([])
    })
  })

  describe.each(['persistence', 'durable-keys'] as const)('a store in the %s format', (format) => {
    // The directions between different stores already read each old format, and write to each store.
    it.each(setsOf(format).slice(from === to && !RUNS_ALL_RELEASES ? -1 : 0))(
      'is copied completely, and the source is left unmodified (written by release %s)',
      async (release) => {
        const { folder, expected } = unpack(
          release,
          from === 'folder' ? format : `${format}-postgres`,
        )
        const source = from === 'folder' ? folder : await newStore(from)
        if (from === 'postgres')
          await sql(source, fs.readFileSync(join(folder, 'dump.sql'), 'utf8'))
        else if (format === 'durable-keys')
          fs.renameSync(join(folder, 'keys.mdb'), join(folder, 'keys-first.mdb'))
        const before = snapshotOf(source)
        const target = await imported(await newStore(to), await exported(source))
        expect(snapshotOf(source)).toEqual(before)
        if (to === 'folder' && format === 'durable-keys')
          fs.renameSync(join(target, 'keys-first.mdb'), join(target, 'keys.mdb'))
        const place = {
          ...(to === 'folder' ? { folder: target } : { folder, url: target }),
          ageMs: Date.now() - expected.recordedAt - 60_000,
        }
        const unfenced = format === 'persistence' && { olderEpoch: 'Loaded' }
        expect(await contentAfter(format, place, [])).toEqual({ ...expected.stored, ...unfenced })
        await claim(target, 'any')
      },
    )
  })
})

describe.each(KINDS)('export and import on a %s store', (kind) => {
  it('import restores all data from a checked-in export file in format version 1', async () => {
    const target = await imported(await newStore(kind), FROZEN)
    expect(await observed(target, 1)).toEqual(await observed(await sampleStore(kind), 9))
  })

  it('export takes a consistent snapshot while entities and durable keys are being written', async () => {
    const source = await imported(await newStore(kind), largeFile())
    const store = await openStore(source)
    const keys = await keyStoreOf(source, 'busy')
    await keys.load()
    // Each step changes the first entity, the last one, and then replaces the only key.
    let steps = 0
    const step = async () => {
      const state = value(String(++steps))
      for (const id of ['!', 'z']) await store.write(writeOf(id, { after: steps - 1, state }))
      await keys.write(
        new Map([
          [steps - 1, undefined],
          [steps, Buffer.alloc(9_000, steps)],
        ]),
      )
    }
    await step()
    const stop = new AbortController()
    const writing = (async () => {
      while (!stop.signal.aborted) await step().then(() => setImmediate())
    })()
    const file = newPath()
    const { code, output } = await troupe('.', ['export', '--store', source, '--out', file]).ended
    stop.abort()
    await writing
    expect([...(await keys.load()).keys()]).toEqual([steps])
    await Promise.all([store.close(), keys.close()])
    expect(code, output).toBe(0)
    const items = itemsIn(file)
    const [first = 0, last = 0] = ['!', 'z'].map((id) =>
      Number(items.find((item) => 'id' in item && item.id === id)?.bytes),
    )
    const key = items.findLast((item) => item.kind === 'key' && item.slot === 'busy') as Item & {
      number: number
    }
    expect([first - last, first - key.number]).toEqual([
      expect.toBeOneOf([0, 1]),
      expect.toBeOneOf([0, 1]),
    ])
    expect(key.bytes?.equals(Buffer.alloc(9_000, key.number))).toBe(true)
    expect(first).toBeLessThan(steps)
  })

  it('export and import copy an entity with a 3 MB state and 20,000 rows', async () => {
    const rows = Array.from({ length: 20_000 }, (_, i) => ({
      type: 'Put' as const,
      key: `k${i}`,
      bytes: Buffer.from(`${i}`),
    }))
    const state = value(Buffer.alloc(3_000_000, '\0é!'))
    const writes = Array.from({ length: 40 }, (_, i) =>
      writeOf(`a|${i}`, i === 20 ? { state, rows } : { rows: rows.slice(i, 99) }),
    )
    const file = await exported(await write(await newStore(kind), writes))
    expect(itemsIn(file)).toHaveLength(writes.reduce((sum, each) => sum + 1 + each.rows!.length, 0))
    await using(await imported(await newStore(kind), file), async (store) => {
      const loaded = await store.load('a|20', 1)
      expect(loaded.type === 'Loaded' && state.bytes.equals(loaded.state!.bytes)).toBe(true)
      expect(String(await store.rows?.get('a|20', ['k0', 'k19999']))).toBe('0,19999')
    })
  })

  it('import refuses a target store that belongs to an app or contains data, and leaves that store unchanged', async () => {
    const [claimed, written, keyed] = [
      await newStore(kind),
      await newStore(kind),
      await newStore(kind),
    ]
    await claim(claimed)
    await write(written, [writeOf('a|1', {})])
    const keys = await keyStoreOf(keyed, 'node-1')
    await keys.load().then(() => keys.close())
    for (const store of [claimed, written, keyed]) {
      const before = snapshotOf(store)
      await expect(imported(store, FROZEN)).rejects.toMatchObject({
        code: 'IMPORT_FAILED',
        message: expect.stringContaining('in use or not empty'),
      })
      expect(snapshotOf(store)).toEqual(before)
    }
  })

  it('import leaves the store unchanged if the end of the file is damaged', async () => {
    const [store, file] = [await newStore(kind), largeFile()]
    fs.writeFileSync(file, fs.readFileSync(file, 'utf8').replace('"a|2999"', '"a|2998"'))
    const before = snapshotOf(store)
    await expect(imported(store, file)).rejects.toThrow(
      /line 3004: .*checksum.*Nothing was imported/,
    )
    expect(snapshotOf(store)).toEqual(before)
  })

  it('an interrupted import blocks node startup and export until a later import succeeds', async () => {
    const store = await newStore(kind)
    await expect(imported(store, largeFile(), failLate)).rejects.toThrow('No node starts')
    const advice = /import .*has not finished.*run troupe import again/
    await expect(claim(store)).rejects.toThrow(advice)
    await expect(exported(store)).rejects.toThrow(advice)
    if (kind === 'folder') await expect(openStore(store)).rejects.toThrow(advice)
    const records = await recordsOf(store, true)
    onTestFinished(() => records.close())
    await expect(renameApp(records, 'shop')).rejects.toThrow(advice)
    expect((await records.read('app'))?.value).toMatch(advice)
    await imported(store, FROZEN)
    expect(contentOf(await exported(store))).toEqual(contentOf(FROZEN))
    await claim(store)
  })

  it('only one of two concurrent imports into the same store succeeds', async () => {
    const store = await newStore(kind)
    const files = [largeFile(), fileOf(itemsIn(largeFile()).slice(0, -7))]
    const results = await Promise.all(
      files.map((file) => troupe('.', ['import', '--store', store, file]).ended),
    )
    const winner = results.findIndex(({ code }) => code === 0)
    expect(results[1 - winner]).toEqual({ code: 1, output: expect.stringContaining('in use') })
    expect(contentOf(await exported(store))).toEqual(contentOf(files[winner]!))
  })

  it('if troupe migrate --rename-app runs during an import, exactly one of the two fails', async () => {
    for (const phase of ['Checking', 'Importing']) {
      const store = await newStore(kind)
      let stderr: string | undefined
      const command = [
        join(root, 'packages/troupe/bin/troupe.js'),
        'migrate',
        '--store',
        store,
        '--rename-app',
        'early',
      ]
      const importing = imported(store, FROZEN, (now) => {
        if (now === phase)
          stderr ??= spawnSync(process.execPath, command, { encoding: 'utf8' }).stderr
      })
      if (phase === 'Checking')
        await expect(importing).rejects.toThrow('belongs to the app "early"')
      else await importing
      expect(stderr).toMatch(phase === 'Checking' ? /^$/ : /has not finished/)
    }
  })

  it('a failed export keeps the previous export file and leaves no temporary file', async () => {
    const [store, folder] = [await imported(await newStore(kind), largeFile()), newPath()]
    fs.mkdirSync(folder)
    const out = join(folder, 'store.jsonl')
    fs.copyFileSync(FROZEN, out)
    const progress = () => {
      throw new Error('the disk is full')
    }
    await expect(exportStore(store, out, { createdAt: '', progress })).rejects.toThrow(
      'the disk is full',
    )
    expect(snapshotOf(folder)).toEqual([['store.jsonl', fs.readFileSync(FROZEN, 'base64')]])
    await exportStore(store, out, { createdAt: '', progress() {} })
    expect(fs.statSync(out).mode & 0o777).toBe(0o600)
  })

  it('export fails for a store that does not exist, and does not create the store', async () => {
    const store = await newStore(kind)
    await expect(exported(store)).rejects.toMatchObject({
      code: 'EXPORT_FAILED',
      message: expect.stringContaining('--store'),
    })
    expect(fs.existsSync(store)).toBe(false)
  })
})

it('exportStore refuses to overwrite a file that is not an export, or to use a file name that the store reserves', async () => {
  const store = await sampleStore('folder')
  const exportTo = (name: string) =>
    exportStore(store, join(store, name), { createdAt: '', progress() {} })
  fs.writeFileSync(join(store, 'notes.txt'), 'mine')

  await expect(exportTo('notes.txt')).rejects.toThrow('is not an export')
  for (const name of ['state.mdb', 'state.mdb-gate-lock', 'keys-new.mdb', 'coordination/new'])
    await expect(exportTo(name)).rejects.toThrow('is reserved')
  await exportTo('backup.jsonl')
})

it('export and import reject a database URL given as the file path, without revealing its credentials', async () => {
  const url = 'postgres://app:hunter2@127.0.0.1/shop'
  const refusal = /^the export file must be a local path[^@]*$/

  await expect(exportStore(newPath(), url, { createdAt: '', progress() {} })).rejects.toThrow(
    refusal,
  )
  await expect(imported(newPath(), url)).rejects.toThrow(refusal)
})

it('troupe export and troupe import copy the data of a running app to a new, independent cluster', async () => {
  const folder = sampleFolder()
  onTestFinished(() => fs.rmSync(folder, { recursive: true }))
  const store = await newStore(KINDS.at(-1)!)
  await using old = await troupeStart(folder, { TROUPE_TOKEN: TOKEN })
  await old.client.counter('a').add(5)
  const run = (...args: string[]) => troupe(folder, args).ended
  expect(await run('export', '--store', '.troupe', '--out', 'a.jsonl')).toEqual({
    code: 0,
    output: expect.stringMatching(/^Exported 1 entity\b/),
  })
  expect(await run('import', '--store', '.troupe', 'a.jsonl')).toEqual({
    code: 1,
    output: expect.stringMatching(/^IMPORT_FAILED: .*in use/),
  })
  expect((await run('import', '--store', store, 'a.jsonl')).output).toMatch(/^Imported 1 entity\b/m)
  await using copy = await troupeStart(folder, { TROUPE_TOKEN: TOKEN, TROUPE_STORE: store })
  expect([await copy.client.counter('a').add(1), await old.client.counter('a').add(2)]).toEqual([
    6, 7,
  ])
  expect((await copy.stop()).output).not.toContain('"level":50')
})
const TOKEN = 'a-token-that-is-long-enough'

it('a folder store has exactly the LMDB tables that this test lists as known to export and import', async () => {
  const folder = await sampleStore('folder')
  const file = open({ path: join(folder, 'state.mdb'), ...lmdbLayout.MODE, readOnly: true })
  onTestFinished(() => file.close())
  expect([...file.getKeys()]).toEqual([
    'due',
    'due-times',
    'events',
    'expiring',
    'extras',
    'groups',
    'heads',
    'index-entries',
    'index-marks',
    'index-rounds',
    'indexed',
    'meta',
    'rows',
    'states',
    'tags',
  ])
})

describe.skipIf(programs === undefined)('export and import with PostgreSQL', () => {
  it.each<[Kind, Kind, string, Partial<Write>, string]>([
    ['folder', 'postgres', 'a|\0', {}, String.raw`"a|\u0000" does not fit: its id has a NUL`],
    [
      'folder',
      'postgres',
      'a|\uD800',
      {},
      String.raw`"a|\ud800" does not fit: its id has a NUL or a lone surrogate`,
    ],
    [
      'folder',
      'postgres',
      'a|1',
      { tags: ['x\0'] },
      String.raw`"a|1" does not fit: its tag "x\u0000"`,
    ],
    ['folder', 'postgres', 'a|1', { dueAt: 0.5 }, 'its due time 0.5'],
    [
      'postgres',
      'folder',
      'i'.repeat(651),
      {},
      'iii" does not fit: an id in a folder has 1 to 650',
    ],
    [
      'postgres',
      'folder',
      'a|1',
      { tags: ['t'.repeat(648)] },
      '"a|1" does not fit: in a folder, its id and the tag "ttt',
    ],
  ])(
    'import rejects an entity whose ID, tag or due time the target store cannot hold (case %#)',
    async (from, to, id, change, message) => {
      const file = await exported(await write(await newStore(from), [writeOf(id, change)]))
      const target = await newStore(to)
      await expect(imported(target, file)).rejects.toThrow(message)
      await claim(target)
      expect(contentOf(await exported(await imported(await newStore(from), file)))).toEqual(
        contentOf(file),
      )
    },
  )

  it('import into a non-UTF8 database fails at the first non-ASCII text, and reports its line', async () => {
    await sql(server().url, `create database latin encoding 'LATIN1' template template0`)
    await expect(imported(server().url.replace('/postgres?', '/latin?'), FROZEN)).rejects.toThrow(
      /line 8: .*"web-1\/é" does not fit: .*UTF8.*Nothing was imported/,
    )
  })

  it('export refuses a database whose schema version is newer than the current code supports', async () => {
    const store = await newStore('postgres')
    await claim(store)
    const rows = await sql(
      store,
      `select table_name || ': ' || string_agg(column_name, ' ' order by ordinal_position) as line
      from information_schema.columns natural join information_schema.tables
      where table_schema = 'troupe' and table_type = 'BASE TABLE' and table_name not like '%migrations' group by table_name`,
    )
    expect(rows.map(({ line }) => line as string).toSorted()).toEqual([
      'coordination: name version value written_at',
      'entities: id revision epoch is_kept tags state version state_revision written_at due_at generation expires_at',
      'entity_expiries: expires_at id',
      'entity_groups: name epoch generation',
      'entity_index_entries: name place id',
      'entity_index_rounds: name round is_complete problem',
      'entity_rows: id_hash key bytes',
      'entity_tags: tag_hash id',
      'events: id revision version bytes written_at',
      'replica_records: node id bytes',
      'replicas: node opening last_write',
    ])
    await sql(store, 'insert into troupe.row_migrations values (99)')
    await expect(exported(store)).rejects.toThrow('run a newer release')
  })

  it.skipIf(pgBouncer() === undefined)('export and import work through PgBouncer', async () => {
    const store = await imported(await server().pooled(), FROZEN)
    expect(contentOf(await exported(store))).toEqual(contentOf(FROZEN))
  })
})
