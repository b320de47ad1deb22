import { execFile } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { defineApp, start } from 'troupe'
import { request } from 'troupe/actor'
import { connect } from 'troupe/client'
import { EntityType } from 'troupe/sharding'
import { describe, expect, it } from 'vitest'
import { account } from '../../persistence/account.ts'
import { root } from '../../repo/repository.ts'
import { storeKinds } from '../../simulation/seeds.ts'
import { contentOf, KINDS, useStores } from '../support/transfers.ts'
import { troupe, troupeStart } from '../support/troupe-command.ts'

const { newPath, newStore, exported } = useStores()
const IDS = Array.from({ length: 30 }, (_, i) => `o${String(i).padStart(2, '0')}`)

/** A project whose `order` has these further options. */
function project(options = '', entities = 'order, note') {
  const folder = newPath()
  mkdirSync(folder)
  writeFileSync(
    join(folder, 'app.ts'),
    `import { defineApp, entity, UserError } from 'troupe'
    const fail = () => { throw new UserError('NO') }
    const note = entity('note', { state: 0, methods: { add: (self) => ++self.state, fail } })
    const order = entity('order', {
      state: { cents: 0 },
      collections: { lines: {} },
      streams: { log: {} },
      indexes: { byCents: (state) => [state.cents] },
      reminders: { expire() {} },
      tasks: { ship: { run: fail, attempts: 1 } },
      methods: {
        add: (self, cents) => (self.state.cents += cents),
        async slowly(self, cents) {
          if (self.id === 'o03') fail()
          await new Promise((resolve) => setTimeout(resolve, 150))
          self.state.cents += cents
        },
        work(self, count) {
          for (let i = 0; i < count; i++) {
            self.collection('lines').set('k' + i, {})
            self.append('log', {})
            self.remind('expire', '1d', { key: 'k' + i })
            self.send(note, 'n').fail()
          }
          self.start('ship')
        },
        pid: () => process.pid,
      },
      ...{ ${options} },
    })
    export default defineApp({ name: 'shop', entities: { ${entities} } })`,
  )
  return folder
}

async function serve(folder: string, store: string, variables = {}) {
  const node = await troupeStart(folder, {
    TROUPE_STORE: store,
    TROUPE_TOKEN: 'the-token-of-the-tests',
    ...variables,
  })
  const run = (...args: string[]) =>
    troupe(folder, [...args, '--url', node.url, '--token', 'the-token-of-the-tests'])
  type Types = Record<
    'order' | 'note',
    (id: string) => Record<'add' | 'work' | 'pid', (n?: number) => Promise<number>>
  >
  return {
    ...node,
    run,
    client: connect(node.url, { token: 'the-token-of-the-tests' }) as unknown as Types,
  }
}

async function findings(folder: string, store: string, ...flags: string[]) {
  const { code, output } = await troupe(folder, ['check', '--store', store, '--json', ...flags])
    .ended
  const found = JSON.parse(output) as { code: string; type: string; name: string; count: number }[]
  expect(code).toBe(found.length === 0 ? 0 : 1)
  return found.map((each) => `${each.code} ${each.type} ${each.name} ${each.count}`)
}

describe.each(storeKinds(KINDS))(
  'troupe check and troupe backfill (store: %s)',
  { timeout: 120_000 },
  (kind) => {
    it("troupe check reports a release's incompatibilities with the stored data, and troupe backfill migrates the stored entities", async () => {
      const store = await newStore(kind)
      const v1 = project()
      {
        await using node = await serve(v1, store)
        await Promise.all(IDS.map((id, i) => node.client.order(id).add(i + 1)))
        await node.client.note('n').add()
        // The work of the first fits into its record, and that of the second needs rows.
        await node.client.order('o00').work(2)
        await node.client.order('o01').work(100)
        expect(await findings(v1, store)).toEqual([])
      }
      const before = contentOf(await exported(store))
      const broken = project(
        `state: { cents: 0, count: 0 }, collections: {}, streams: {}, reminders: {}, tasks: {},
      version: 2, indexVersion: 1, migrate: ({ cents }) => cents === 30 ? fail() : { cents: Math.max(cents, 4) }`,
        'order',
      )
      expect(await findings(broken, store)).toEqual([
        'TYPE_MISSING note null 1',
        'HANDLER_MISSING order expire 2',
        'HANDLER_MISSING order fail 2',
        'HANDLER_MISSING order ship 2',
        'MIGRATE_FAILS order null 1',
        'ROWS_UNDECLARED order lines 2',
        'ROWS_UNDECLARED order log 2',
        'START_REFUSED order lines 1',
        'START_REFUSED order log 1',
      ])
      const renamed = project(
        `state: { cents: 0, credits: 0 }, version: 2, indexVersion: 1, migrate: ({ cents, points }) => ({ cents, credits: points })`,
      )
      expect(await findings(renamed, store)).toEqual([
        'FIELD_LOST order credits 30',
        'START_REFUSED order credits 1',
      ])
      const ignored = ['note', 'START_REFUSED', 'HANDLER_MISSING', 'log'].flatMap((name) => [
        '--ignore',
        name,
      ])
      expect(await findings(broken, store, '--limit', '1', ...ignored)).toEqual([
        'ROWS_UNDECLARED order lines 1',
      ])
      expect(contentOf(await exported(store))).toEqual(before)

      const shape = 'state: { cents: 0, count: 0 }, version: 2, indexVersion: 1'
      const v2 = project(`${shape}, defaults: { count: 0 }, migrate: (old) => old`)
      expect(await troupe(v2, ['check', '--store', store]).ended).toMatchObject({
        code: 0,
        output: expect.stringContaining(
          'Note on order: 30 entities ("o00", "o01", "o02", "o03", "o04", …)',
        ),
      })
      await using node = await serve(v2, store)
      expect(await node.run('backfill', 'order').ended).toEqual({
        code: 0,
        output: 'Backfilled order: 30 entities done, 0 failed.',
      })
      expect(await findings(project(`${shape}, migrate: fail`), store)).toEqual([])
      expect(await findings(v1, store)).toEqual(['STATE_TOO_NEW order null 30'])
    })
  },
)

it(
  'a node shows TROUPE_APP_VERSION in its log and in troupe status',
  { timeout: 60_000 },
  async () => {
    await using node = await serve(project(), newPath(), { TROUPE_APP_VERSION: 'v2' })
    const [table, json] = await Promise.all([
      node.run('status').ended,
      node.run('status', '--json').ended,
    ])
    expect.soft(table.output).toMatch(/SHARDS +RELEASE\n.* v2$/m)
    expect.soft(JSON.parse(json.output).members).toMatchObject([{ appVersion: 'v2' }])
    expect((await node.stop()).output).toMatch(/"appVersion":"v2".*node is ready/)
  },
)

it(
  'troupe check fails for an index function that throws, and notes a new index and a changed one',
  { timeout: 60_000 },
  async () => {
    const store = newPath()
    await using node = await serve(project(), store)
    await node.client.order('a').add(1)
    const next = project(
      'state: { cents: 0, notes: [] }, version: 2, indexVersion: 1, migrate: (old) => old, indexes: { byNotes: (state) => [state.note.length], all: () => [0], byCents: (state) => [-state.cents] }',
    )
    const { output } = await troupe(next, ['check', '--store', store]).ended
    expect.soft(output).toMatch(/INDEX_CHANGED order.byNotes.*\n.*FIELD_MISSING/)
    expect.soft(output).toMatch(/Note on order.byCents.*\n.*an audit renews/)
    expect(output).toMatch(/Note on order.all.*\n.*UNKNOWN_INDEX/)
  },
)

it('troupe check notes the stored records that it could not check, and still exits with code 0', async () => {
  const [folder, store] = [project(), newPath()]
  const purse = EntityType.create('purse', ({ id, epoch }) => account(`purse|${id}`, { epoch }))
  const node = await start(defineApp({ name: 'shop', entities: { purse } }), { store })
  await request(node.client.purse('ann'), { type: 'Deposit', amount: 5 })
  await node.stop()
  expect(await troupe(folder, ['check', '--store', store]).ended).toMatchObject({
    code: 0,
    output: expect.stringContaining('Note on purse: 1 record ("ann")\n  Not checked'),
  })
})

it(
  'troupe backfill --after resumes an interrupted run without applying the method twice to any entity',
  { timeout: 60_000 },
  async () => {
    await using node = await serve(project(), newPath())
    await Promise.all(IDS.map((id) => node.client.order(id).add(1)))
    const first = node.run('backfill', 'order', 'slowly', '10', '--concurrency', '2')
    await first.line('failed o03: NO')
    const { code, output } = await first.stop('SIGINT')
    const [, after] = /repeat the command with --after (\w+)/.exec(output)!
    const rest = await node.run('backfill', 'order', 'slowly', '10', '--after', after!).ended
    expect([code, rest.code]).toEqual([130, 0])
    expect(await Promise.all(IDS.map((id) => node.client.order(id).add(0)))).toEqual(
      IDS.map((id) => (id === 'o03' ? 1 : 11)),
    )
    expect(await node.run('backfill', 'order', 'typo').ended).toMatchObject({
      code: 1,
      output: expect.stringMatching(/^UNKNOWN_METHOD[^\n]*$/),
    })
  },
)

it(
  'during a deploy, the shards of a stopping node move only to the node that runs the new app version',
  { timeout: 120_000 },
  async () => {
    const [v1, store] = [project(), newPath()]
    await using oldest = await serve(v1, store, { TROUPE_APP_VERSION: 'f3a' })
    await using leaving = await serve(v1, store, { TROUPE_APP_VERSION: 'f3a' })
    await Promise.all(IDS.map((id) => oldest.client.order(id).add(1)))
    const pids = () => Promise.all(IDS.map((id) => oldest.client.order(id).pid()))
    await using next = await serve(project('defaults: { count: 0 }'), store, {
      TROUPE_APP_VERSION: '09c',
    })
    expect((await next.run('backfill', 'order').ended).output).toMatch(
      /^REPAIR_REFUSED.*finish the deploy/,
    )
    const before = await pids()
    await leaving.stop()
    const moved = new Set((await pids()).filter((pid, i) => pid !== before[i]))
    expect(moved.size).toBe(1)
    expect(before).not.toContain([...moved][0])
  },
)

it.each([
  ['a missing folder', '', ['--store', 'nowhere']],
  ['a mistyped URL', '', ['--store', 'postgress://u:hunter2@127.0.0.1/db']],
  ['a mistyped flag', '', ['--store', 's', '--stor=postgres://u:hunter2@127.0.0.1/db']],
  ['a URL in place of the app', '', ['postgres://u:hunter2@127.0.0.1/db', '--store', 's']],
  ['an app that exits while it loads', 'state: process.exit(1)', ['--store', 's']],
])(
  'troupe check exits with code 2 and prints no password when it is given %s',
  { timeout: 30_000 },
  async (_, options, args) => {
    const { code, output } = await troupe(project(options), ['check', ...args]).ended
    expect(code).toBe(2)
    expect(output).not.toContain('hunter2')
  },
)

it("troupe check --json redirects the app's own output to stderr, so that stdout is valid JSON", async () => {
  const store = newPath()
  await (await start(defineApp({ name: 'shop', entities: {} }), { store })).stop()
  const command = [join(root, 'packages/troupe/bin/troupe.js'), 'check', '--json', '--store', store]
  const cwd = project(`...console.log('printed by the app')`)

  const { stdout, stderr } = await promisify(execFile)(process.execPath, command, { cwd })

  expect(JSON.parse(stdout)).toEqual([])
  expect(stderr).toContain('printed by the app')
})
