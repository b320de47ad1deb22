import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from 'troupe/client'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { WorkItem } from '../../../packages/troupe/src/client/repair-reports.ts'
import { root } from '../../repo/repository.ts'
import { chromiumPath, launchChromium } from '../support/chromium.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import type sample from '../support/repair-sample.ts'
import { troupe, troupeDev, troupeStart } from '../support/troupe-command.ts'

const TOKEN = 'a-token-for-the-repair-tests'
const HOSTILE = '\u001b]0;title\u0007\u009b2J<img src=x onerror=alert(1)>'
const PATIENT = { timeout: 90_000, interval: 250 }
const programs = postgresPrograms()
const folder = mkdtempSync(join(tmpdir(), 'troupe-repair-'))
copyFileSync(join(root, 'test/processes/support/repair-sample.ts'), join(folder, 'app.ts'))
afterAll(() => rmSync(folder, { recursive: true }))

function operatorOf(url: string) {
  const run = (...args: string[]) =>
    troupe(folder, [...args, '--url', url], { TROUPE_TOKEN: TOKEN }).ended
  const work = async (...flags: string[]) =>
    JSON.parse((await run('work', '--json', ...flags)).output) as WorkItem[]
  return { run, work, client: connect<typeof sample>(url, { token: TOKEN }) }
}

it.skipIf(programs === undefined)(
  'under troupe start on PostgreSQL, troupe work drops a failing send, and troupe purge deletes the sending entity',
  async () => {
    const postgres = await startPostgres(programs!)
    await using _ = { [Symbol.asyncDispose]: () => postgres.stop() }
    await using node = await troupeStart(folder, {
      TROUPE_STORE: postgres.url,
      TROUPE_TOKEN: TOKEN,
    })
    const { run, work, client } = operatorOf(node.url)
    const id = 'a/../b?c'
    await client.order(id).pay('first', HOSTILE)
    await client.order(id).pay(HOSTILE, '')
    await client.order(id).plan('expire', 1e9, 600)
    await expect.poll(() => work('--failing'), PATIENT).toHaveLength(1)
    const [stuck] = await work('--failing', '--type', 'order')
    const [table, raw] = await Promise.all([run('work'), run('inspect', 'order', id, '--raw')])

    expect(stuck).toEqual({
      type: 'order',
      id,
      workId: expect.stringMatching(/^[a-z]/),
      kind: 'send',
      name: 'charge',
      attempts: expect.any(Number),
      dueAt: expect.any(Number),
      lastError: HOSTILE,
    })
    expect(table.output.split('\n')).toHaveLength(603)
    expect((table.output + raw.output).replaceAll('\n', '')).not.toMatch(/\p{Cc}/u)
    expect(JSON.parse(raw.output)).toMatchObject({
      id,
      record: { state: { note: HOSTILE } },
      rows: { length: 1_200 },
    })
    expect(await (await fetch(`${node.url}/_troupe/metrics`)).text()).toMatch(
      /^troupe_app_stored_work_failing{.*} 1$/m,
    )
    expect((await fetch(`${node.url}/_troupe/repair/work`)).status).toBe(401)

    expect(await run('work', 'drop', 'order', id, stuck!.workId)).toMatchObject({ code: 0 })
    expect(await node.line('stored work dropped')).toContain('first')
    await expect.poll(() => client.wallet(id).get(), PATIENT).toEqual([HOSTILE])
    expect(await run('purge', 'order', id)).toMatchObject({ code: 0 })
    expect(await work()).toEqual([])
    for (const [code, ...args] of [
      ['NOT_FOUND', 'inspect', 'order', id, '--raw'],
      ['NOT_FOUND', 'work', 'retry', 'wallet', id, stuck!.workId],
      ['UNKNOWN_ENTITY', 'purge', 'ordre', id],
      ['UNKNOWN_ENTITY', 'purge', '', id],
    ])
      expect(await run(...args)).toEqual({ code: 1, output: expect.stringMatching(`^${code}: `) })
  },
)

describe('the operator commands under troupe dev', () => {
  let dev: Awaited<ReturnType<typeof troupeDev>>
  beforeAll(async () => void (dev = await troupeDev(folder, '--nodes', '2')))
  afterAll(() => dev.stop())

  it.skipIf(spawnSync('script', ['-qec', 'true', '/dev/null']).status !== 0)(
    'troupe purge prompts on a terminal, and deletes the entity only after confirmation',
    async () => {
      const { run, client } = operatorOf(dev.url)
      const purge = async (answer: string) => {
        const command = `"${process.execPath}" "${root}/packages/troupe/bin/troupe.js" purge order asked --url ${dev.url}`
        const terminal = spawn('script', ['-qec', command, '/dev/null'])
        terminal.stdout.on(
          'data',
          (text) => String(text).includes('[y/N]') && terminal.stdin.write(answer),
        )
        await once(terminal, 'close')
        return (await run('inspect', 'order', 'asked', '--raw')).code === 1
      }
      await client.order('asked').pay('', '')

      expect([await purge('\n'), await purge('y\n')]).toEqual([false, true])
    },
  )

  it.skipIf(chromiumPath === undefined)(
    'the dashboard lists a failing send, and lets the user retry or drop it',
    async () => {
      const { client } = operatorOf(dev.url)
      await client.order('<b>17').pay('first', HOSTILE)
      await client.order('<b>17').pay('second', '')
      await using browser = await launchChromium()
      const page = await browser.newPage()
      const shows = (text: string) =>
        expect.poll(() => page.locator('main').innerText(), PATIENT).toContain(text)
      await page.goto(`${dev.url}/_troupe/#work`)
      await shows('<img src=x')
      expect(await page.locator('main :is(img, b)').count()).toBe(0)
      await page.getByRole('button', { name: 'Retry' }).click()
      await shows('runs now')
      page.once('dialog', (dialog) => void dialog.dismiss())
      await page.getByRole('button', { name: 'Drop' }).click()
      expect(await client.wallet('<b>17').get()).toEqual([])
      page.once('dialog', (dialog) => void dialog.accept())
      await page.getByRole('button', { name: 'Drop' }).click()
      await shows('No reminder, send or task is failing')
      await expect.poll(() => client.wallet('<b>17').get(), PATIENT).toEqual(['second'])
    },
  )

  it('troupe work drop removes a reminder that crashes its node', async () => {
    const { run, work, client } = operatorOf(dev.url)
    await client.order('deadly').plan('exit', 200, 1)
    await expect.poll(() => work('--failing'), PATIENT).toMatchObject([{ id: 'deadly' }])
    const [deadly] = await work('--failing')

    expect(await run('work', 'drop', 'order', 'deadly', deadly!.workId)).toMatchObject({ code: 0 })
    expect(await work()).toEqual([])
  })

  it('troupe work retry on a queued send also retries the earlier send that blocks the queue', async () => {
    const { run, work, client } = operatorOf(dev.url)
    await client.order('bug').pay('first', 'exit')
    await client.order('bug').pay('second', '')
    await expect
      .poll(() => work('--failing'), PATIENT)
      .toMatchObject([{ id: 'bug', lastError: expect.stringContaining('is postponed') }])
    writeFileSync(join(folder, 'first.fixed'), '')
    const [, second] = await work()

    expect(await run('work', 'retry', 'order', 'bug', second!.workId)).toMatchObject({ code: 0 })
    await expect.poll(() => client.wallet('bug').get(), PATIENT).toEqual(['first', 'second'])
  })
})
