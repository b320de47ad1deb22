import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { beforeEach, expect, it, onTestFinished } from 'vitest'
import { storeKinds } from '../../simulation/seeds.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { troupeDev, troupeStart } from '../support/troupe-command.ts'

const APP = `
import { appendFileSync } from 'node:fs'
import { defineApp, entity } from 'troupe'
const count = () => appendFileSync(new URL('runs', import.meta.url), '.')
const report = entity('report', {
  state: 0,
  tags: (state) => (state < 0 ? (count(), process.exit(1)) : []),
  methods: {
    pid: () => process.pid,
    add: (self) => ++self.state,
    render() {
      count()
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
    },
    parse() {
      count()
      return new Promise(() => setTimeout(() => { throw new Error('malformed attachment') }, 1))
    },
    quit() {
      count()
      process.exit(1)
    },
    reset: (self) => void (self.state = -1),
    delegate: (self) => self.call(report, 'part').quit(),
    watch: (self) => self.remind('poll', 0, { every: '1s' }),
  },
  reminders: {
    poll() {
      count()
      setTimeout(() => { throw new Error('malformed feed') }, 500)
    },
  },
})
export default defineApp({ name: 'reports', entities: { report } })`

interface Reports {
  report(
    id: string,
    options?: { timeout: string },
  ): Record<'pid' | 'render' | 'parse' | 'watch', () => Promise<number>>
}

const programs = postgresPrograms()
const TOKEN = 'the-token-of-the-reports-test'
const PATIENT = { timeout: '60s' }
let folder: string
const runs = () => statSync(join(folder, 'runs')).size

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'troupe-reports-'))
  writeFileSync(join(folder, 'app.ts'), APP)
  onTestFinished(() => rmSync(folder, { recursive: true }))
})

/** A blocked node ignores SIGTERM. */
async function startNode(variables: Record<string, string>) {
  const node = await troupeStart(folder, variables)
  onTestFinished(async () => void (await node.stop('SIGKILL')))
  return node
}

it.each(storeKinds(programs ? ['a folder', 'PostgreSQL'] : ['a folder']))(
  "a call that has blocked a node's event loop is rejected with CALL_ENDS_NODE instead of being run again (store: %s)",
  async (kind) => {
    const server = kind === 'PostgreSQL' ? await startPostgres(programs!) : undefined
    onTestFinished(() => server?.stop())
    const variables = { TROUPE_STORE: server?.url ?? join(folder, 'store'), TROUPE_TOKEN: TOKEN }
    const owner = await startNode(variables)
    const pid = await (owner.client as unknown as Reports).report('annual').pid()
    const caller = await startNode(variables)
    const client = caller.client as unknown as Reports
    let id = 0
    while ((await client.report(`${id}`).pid()) !== pid) id++
    await expect(client.report(`${id}`, PATIENT).render()).rejects.toMatchObject({
      code: 'CALL_ENDS_NODE',
      message: expect.stringContaining('blocked the event loop'),
    })
    expect(runs()).toBe(1)
    expect(await client.report(`${id}`).pid()).not.toBe(pid)
  },
)

it('under troupe dev, a call whose timer callback crashes its node is rejected with CALL_ENDS_NODE after at most two runs', async () => {
  await using dev = await troupeDev(folder)
  const client = dev.client as unknown as Reports
  await expect(client.report('annual', PATIENT).parse()).rejects.toMatchObject({
    code: 'CALL_ENDS_NODE',
    message: expect.stringContaining('threw an uncaught exception'),
  })
  expect(runs()).toBeLessThanOrEqual(2)
  expect(await client.report('annual').pid()).toBeGreaterThan(0)
})

it.each([
  ['a nested entity call', 'delegate', {}],
  ["the entity's tags function", 'reset', { 'troupe-retry': '1' }],
])(
  'the retry of a call is rejected with CALL_ENDS_NODE if the first attempt crashed a node while running %s',
  async (_, method, firstHeaders) => {
    const variables = { TROUPE_STORE: join(folder, 'store'), TROUPE_TOKEN: TOKEN }
    const attempt = async (headers: Record<string, string>) => {
      const { url } = await startNode(variables)
      const response = await fetch(`${url}/_troupe/entities/report/annual/${method}`, {
        method: 'POST',
        headers: {
          authorization: `Bearer ${TOKEN}`,
          'troupe-call-id': 'one-id-for-both-attempts',
          ...headers,
        },
      })
      return await response.text()
    }
    await expect(attempt(firstHeaders)).rejects.toThrow('fetch failed')
    expect(await attempt({ 'troupe-retry': '1' })).toContain('CALL_ENDS_NODE')
    expect(runs()).toBe(1)
  },
)

it('a repeating reminder is postponed after a timer callback in its handler has crashed two nodes', async () => {
  const variables = { TROUPE_STORE: join(folder, 'store'), TROUPE_TOKEN: TOKEN }
  const first = await startNode(variables)
  await (first.client as unknown as Reports).report('feed').watch()
  await first.ended
  const second = await startNode(variables)
  await second.ended
  const before = runs()
  const third = await startNode(variables)
  expect(await third.line('is postponed')).toContain('threw an uncaught exception')
  expect(runs()).toBe(before)
})

it('a migrate function that has crashed a node makes calls fail with STATE_UNREADABLE until that function is changed', async () => {
  const variables = { TROUPE_STORE: join(folder, 'store'), TROUPE_TOKEN: TOKEN }
  const reportOn = async (settings: string) => {
    writeFileSync(join(folder, 'app.ts'), APP.replace('state: 0,', `state: 0, ${settings}`))
    const node = await startNode(variables)
    const response = await fetch(`${node.url}/_troupe/entities/report/annual/add`, {
      method: 'POST',
      headers: { authorization: `Bearer ${TOKEN}` },
    })
    const text = await response.text()
    await node.stop('SIGTERM')
    return text
  }
  const harmful =
    'version: 2, migrate: (state) => (state === 1 ? (count(), process.exit(1)) : state),'
  const alwaysHarmful = 'version: 2, migrate: () => process.exit(1),'
  await reportOn('')
  // The trial at the start is the first to run it. The next start leaves that entity out.
  await expect(reportOn(harmful)).rejects.toThrow('no line with node is ready')
  await expect(reportOn(alwaysHarmful)).rejects.toThrow('no line with node is ready')

  await expect(reportOn(alwaysHarmful)).rejects.toThrow(
    'in its trial, migrate called process.exit()',
  )
  expect(await reportOn(harmful)).toMatch(/STATE_UNREADABLE.*migrate .*change that function/)
  expect(runs()).toBe(1)
  expect(await reportOn('version: 2, migrate: (state) => state + 10,')).toContain('12')
})
