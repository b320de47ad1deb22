import { AsyncLocalStorage } from 'node:async_hooks'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { defineApp, entity, start } from 'troupe'
import type { Observer } from 'troupe/actor'
import { it, type TestContext } from 'vitest'
import { chromiumPath, launchChromium } from '../support/chromium.ts'
import { troupe, troupeStart } from '../support/troupe-command.ts'

const APP = `
import { appendFileSync } from 'node:fs'
import { defineApp, entity, UserError } from 'troupe'
const count = (task) => appendFileSync(new URL('runs', import.meta.url), task.id + ' ')
const once = (run) => ({
  attempts: 1,
  run,
  failed: (self, error) => void (self.state = error.code + ': ' + error.message),
})
const job = entity('job', {
  state: '',
  methods: { start: (self) => self.start(self.id, { key: '<b>k' }), get: (self) => self.state },
  tasks: {
    block: once((task) => (count(task), Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0))),
    parse: once(async (task) => {
      count(task)
      await task.commit(() => {})
      await new Promise(() => setTimeout(() => { throw new Error('malformed attachment') }, 300))
    }),
    innocent: once(async (task) => {
      await task.commit((self) => void (self.state = 'attempt ' + task.attempt))
      await new Promise(() => {})
    }),
    declined: { attempts: 1, run: () => Promise.reject(new UserError('DECLINED')) },
  },
})
export default defineApp({ name: 'jobs', entities: { job } })`

interface Jobs {
  job(id: string, options: { timeout: string }): Record<'start' | 'get', () => Promise<string>>
}

const TOKEN = 'the-token-of-the-jobs-test'
const PATIENT = { timeout: 60_000, interval: 250 }

function appFolder({ onTestFinished }: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-jobs-'))
  writeFileSync(join(folder, 'app.ts'), APP)
  onTestFinished(() => rmSync(folder, { recursive: true }))
  async function startNode(store = 'store') {
    const node = await troupeStart(folder, {
      TROUPE_STORE: join(folder, store),
      TROUPE_TOKEN: TOKEN,
    })
    onTestFinished(async () => void (await node.stop('SIGKILL')))
    const job = (id: string) => (node.client as unknown as Jobs).job(id, { timeout: '10s' })
    const run = async (...args: string[]) =>
      (await troupe(folder, [...args, '--url', node.url], { TROUPE_TOKEN: TOKEN }).ended).output
    return { node, job, run }
  }
  return { folder, startNode }
}

it.concurrent.for([
  ['block', 1, 'blocked the event loop'],
  ['parse', 2, 'threw an uncaught exception'],
] as const)(
  'a task that crashes or blocks its node fails with CALL_ENDS_NODE (task: %s, nodes crashed or blocked: %i)',
  async ([name, ended, reason], context) => {
    const { expect } = context
    const { folder, startNode } = appFolder(context)
    for (let i = 0; i < ended; i++) {
      const { node, job } = await startNode()
      await (i === 0 ? job('innocent').start() : job('innocent').get())
      await expect.poll(() => job('innocent').get(), PATIENT).toBe(`attempt ${i + 1}`)
      // The node may end before it replies.
      void (i === 0 ? job(name).start() : job(name).get()).catch(() => {})
      if (name !== 'block') await node.ended
    }
    const { job } = await startNode()
    await expect.poll(() => job(name).get(), PATIENT).toMatch(RegExp(`^CALL_ENDS_NODE.*${reason}`))
    expect(readFileSync(join(folder, 'runs'), 'utf8')).toBe(`${name} `.repeat(ended))
    await expect.poll(() => job('innocent').get(), PATIENT).toBe(`attempt ${ended + 1}`)
  },
)

it.concurrent('tasks survive an export and import, and appear in troupe work, troupe inspect and the dashboard', async (context) => {
  const { expect } = context
  const { folder, startNode } = appFolder(context)
  const first = await startNode()
  await first.job('declined').start()
  await first.job('innocent').start()
  await expect.poll(() => first.job('innocent').get(), PATIENT).toBe('attempt 1')
  expect(await first.node.stop()).toMatchObject({ code: 0 })
  await troupe(folder, ['export', '--store', 'store', '--out', 'jobs.jsonl']).ended
  await troupe(folder, ['import', '--store', 'copy', 'jobs.jsonl']).ended
  const { node, job, run } = await startNode('copy')
  await expect.poll(() => job('innocent').get(), PATIENT).toBe('attempt 2')

  const [work, inspected] = await Promise.all([run('work'), run('inspect', 'job', 'innocent')])
  expect(work).toMatch(/ task +innocent <b>k +0 +running/)
  expect(work).toMatch(/ task +declined <b>k +1 +failed +DECLINED/)
  expect(inspected).toMatch(/tasks +1\n +innocent +<b>k +attempt 2 running since/)
  if (chromiumPath === undefined) return
  await using browser = await launchChromium()
  const page = await browser.newPage()
  const shows = (text: RegExp) =>
    expect.poll(() => page.locator('main').innerText(), PATIENT).toMatch(text)
  await page.goto(`${node.url}/_troupe/#work`)
  await page.getByLabel('Token').fill(TOKEN)
  await page.keyboard.press('Enter')
  await shows(/task declined <b>k\s+1\s+none left\s+DECLINED/)
  await page.getByRole('link', { name: 'Entities' }).click()
  await page.getByText('innocent', { exact: true }).click()
  await shows(/Tasks \(1\)[^]*innocent\s+<b>k\s+attempt 2, running since/)
})

it('a task and its task.commit callbacks run in the trace of the call that started the task', async (context) => {
  const { expect } = context
  const { folder } = appFolder(context)
  const current = new AsyncLocalStorage<unknown>()
  const seen: unknown[] = []
  const observer: Observer = {
    told: () => current.getStore(),
    handling: (_message, _recipient, carried, handle) => current.run(carried, handle),
  }
  const job = entity('job', {
    state: 0,
    methods: { start: (self) => self.start('trace') },
    tasks: {
      trace: {
        async run(task) {
          seen.push(current.getStore())
          await task.commit(() => seen.push(current.getStore()))
        },
      },
    },
  })
  const options = { store: join(folder, 'store'), observer, logger: pino({ level: 'silent' }) }
  await using node = await start(defineApp({ name: 'jobs', entities: { job } }), options)
  await current.run({ id: 'a' }, () => node.client.job('a').start())
  await expect.poll(() => seen, PATIENT).toEqual([{ id: 'a' }, { id: 'a' }])
})
