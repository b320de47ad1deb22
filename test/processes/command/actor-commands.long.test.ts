import { copyFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { chromiumPath, launchChromium } from '../support/chromium.ts'
import { sampleFolder, troupeDev, troupeStart } from '../support/troupe-command.ts'

let folder: string
beforeEach(() => {
  folder = sampleFolder()
  copyFileSync(new URL('../support/actors-sample.ts', import.meta.url), join(folder, 'app.ts'))
})
afterEach(() => rmSync(folder, { recursive: true }))

async function checkDashboard(url: string) {
  await using browser = await launchChromium()
  const page = await browser.newPage()
  const shows = (text: RegExp) =>
    expect.poll(() => page.locator('main').innerText(), { timeout: 30_000 }).toMatch(text)
  await page.goto(`${url}/_troupe/#actors`)
  await page.getByRole('button', { name: 'gauge' }).click()
  await page.getByRole('button', { name: '<b>' }).click()
  await shows(/held partition isolates node-3[^]*billing\s+singleton\s+node-1[^]*flush: Flush/)
  await shows(/Children on node-\d: 1[^]*helper\s+idle\s+0/)
  await page.getByRole('link', { name: 'Cluster' }).click()
  await page.getByLabel('slow node-1').selectOption('10')
  await shows(/node-1\s+up, slow 10\sms/)
  await page.getByRole('button', { name: 'heal node-1' }).click()
  await page.getByRole('link', { name: 'Replicated data' }).click()
  await page.getByRole('button', { name: 'votes' }).click()
  await shows(/The replicas differ/)
}

it(
  'under troupe dev, CRDT replicas converge after an isolated node and a slowed node are healed',
  { timeout: 120_000 },
  async () => {
    await using dev = await troupeDev(folder)
    const run = async (line: string) => (await dev.run(...line.split(' '))).output
    const api = async (path: string, init = {}) =>
      JSON.parse(await (await fetch(`${dev.url}/_troupe/${path}`, init)).text())
    const post = { method: 'POST', body: '{"type":"Add"}' }
    expect(await api('actors/ask?target=gauge/<b>', post)).toEqual({ result: 1 })
    await run('node isolate 3 --hold')
    // Without the hold, the node would be downed by then.
    const pastDowning = sleep(8_000)
    await run('tell voting {"type":"Local"} --node 3')
    expect(await run('ask voting {"type":"Majority"} --node 3')).toBe('"UpdateTimeout"')
    expect(await run('data votes')).toMatch(/node-2 +-\nnode-3 +2\nThe replicas differ/)
    expect(await run('inspect gauge')).toBe('<b>')
    expect(await run('inspect gauge/<b>')).toMatch(
      /^node +node-\d\nactivity[^]*\nchildren +1\n\nCHILD.*\nhelper +idle +0 +0 +0$/,
    )
    const url = /node-3 +up, isolated, held.* (http:\S+)/.exec(await run('status'))?.[1]
    expect(await dev.run('ask', 'voting', '{"type":"Throw"}', '--timeout', '500ms')).toEqual({
      code: 1,
      output: expect.stringMatching(/^HANDLER_FAILED: .*\nThrow failed with Error: out of stock/),
    })
    expect(await run('ask gauge 7 {}')).toMatch(
      /too many arguments.*\nFor example: troupe ask cart\/7/,
    )
    expect(await dev.run('call', 'gauge', '7', 'Add')).toEqual({
      code: 1,
      output: expect.stringMatching(/^UNKNOWN_ENTITY: .*"gauge".*use troupe ask or troupe tell$/),
    })
    const tellNested = (levels: number) =>
      api('actors/tell?target=nobody', {
        method: 'POST',
        body: `${'{"a":'.repeat(levels)}0${'}'.repeat(levels)}`,
      })
    expect((await tellNested(5_000)).error.code).toBe('UNKNOWN_ENTITY')
    expect((await tellNested(5_001)).error.message).toContain('5000 levels')
    const foreign = { ...post, headers: { origin: 'http://localhost:1' } }
    expect((await api('actors/tell?target=voting', foreign)).error.code).toBe('FORBIDDEN')
    for (const [query, message] of [
      ['slow?node=9&delay=50', 'there is no node 9'],
      [
        'slow?node=2',
        'slow needs a delay from 1 to 500 ms, as in "troupe node slow 3 50ms"; got none',
      ],
      ...['0', '501', '1s', '-5', 'soon', ''].map((bad) => [`slow?delay=${bad}`, `got "${bad}"`]),
      ['slow?delay=50&hold=true', '--hold applies only to isolate, not to slow'],
      ['kill?node=2&delay=50', 'a delay applies only to slow, not to kill'],
    ])
      expect((await api(`nodes/${query}`, post)).error.message).toContain(message)
    expect(await run('node slow 2 50ms')).toBe('slowed node-2')
    expect(await run('status')).toMatch(/node-2 +up, slow 50 ms.*\nnode-3 +up, isolated, held/)
    // Without node-3, each of the others needs the slow link for its majority.
    for (const node of [1, 2]) {
      const startedAt = performance.now()
      const reply = await api(`actors/ask?target=voting&node=${node}`, {
        ...post,
        body: '{"type":"Majority"}',
      })
      expect(reply).toEqual({ result: 'UpdateSuccess' })
      expect(performance.now() - startedAt).toBeGreaterThanOrEqual(100)
    }
    expect(JSON.stringify(await api('timeline?actors=true'))).toContain('was slowed by 50 ms')
    if (chromiumPath !== undefined) await checkDashboard(dev.url)
    await pastDowning
    await api('nodes/heal', post)
    const nodes = dev.nodes.map(({ name }) => ({ node: name, value: 4 }))
    await expect
      .poll(() => api('data?key=votes'), { timeout: 30_000 })
      .toEqual({ result: { agree: true, nodes } })

    await api('nodes/slow?node=3&delay=1', post)
    await api('nodes/isolate?node=2&hold=true', post)
    await api('nodes/restart?node=3', post)
    await dev.line('the held partition has ended')
    await dev.line('"is up"')
    const after = (await api('status')).result.nodes
    expect(after).toMatchObject([{}, { isIsolated: false }, { url, delayMs: 1 }])
    expect(after[1]).not.toHaveProperty('delayMs')
  },
)

it('under troupe start, the token-protected actor endpoints allow inspection but not tell or ask', async () => {
  await using node = await troupeStart(folder, { TROUPE_TOKEN: 'a-token-for-this-test' })
  const headers = { authorization: 'Bearer a-token-for-this-test' }
  for (const [method, path, text] of [
    ['GET', 'actors?name=voting', '"mailboxSize":0'],
    ['GET', 'data?key=sharding|gauge', '"agree":true'],
    ['POST', 'actors/tell?target=voting', 'only under troupe dev'],
    ['POST', 'actors/ask?target=voting', 'only under troupe dev'],
  ] as const) {
    const url = `${node.url}/_troupe/${path}`
    expect((await fetch(url, { method })).status).toBe(401)
    expect(await (await fetch(url, { method, headers })).text()).toContain(text)
  }
})
