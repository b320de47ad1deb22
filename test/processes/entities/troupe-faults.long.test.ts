import { spawnSync } from 'node:child_process'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { IS_SHORT_RUN } from '../../simulation/seeds.ts'
import { sampleFolder, troupeDev } from '../support/troupe-command.ts'

let folder: string
beforeEach(() => void (folder = sampleFolder()))
afterEach(() => rmSync(folder, { recursive: true }))

it(
  'each call is applied exactly once while the "troupe node" command kills, pauses, isolates, restarts and adds nodes',
  { timeout: 240_000 },
  async () => {
    await using dev = await troupeDev(folder)
    const ids = Array.from({ length: 20 }, (_, id) => `${id}`)
    let rounds = 0
    let isOver = false
    const load = (async () => {
      while (!isOver) {
        expect(await Promise.all(ids.map((id) => dev.client.counter(id).add(1)))).toEqual(
          ids.map(() => rounds + 1),
        )
        rounds++
        await sleep(IS_SHORT_RUN ? 300 : 50)
      }
    })()
    const memberCounts = async () => {
      const { result } = JSON.parse(await (await fetch(`${dev.url}/_troupe/status`)).text())
      return result.nodes
        .map(({ answer }: { answer?: { members: [] } }) => answer?.members.length ?? 0)
        .join('')
    }
    for (const [faults, counts] of [
      ['kill 1', '022'],
      ['restart', '333'],
      ['pause 2', '202'],
      ['resume', '333'],
      ['isolate 3', '220'],
      ['heal', '333'],
      ['kill 1,kill 2,kill 3,restart 2', '010'],
      ['add', '0202'],
    ] as const) {
      for (const fault of faults.split(','))
        expect(await dev.run('node', ...fault.split(' '))).toMatchObject({ code: 0 })
      await expect
        .poll(memberCounts, { timeout: 60_000, interval: 200, message: faults })
        .toBe(counts)
      await Promise.race([
        load,
        expect.poll(() => rounds, { timeout: 60_000 }).toBeGreaterThan(rounds + 1),
      ])
    }
    isOver = true
    await load
  },
)

it('troupe dev keeps serving the last good version after a broken file is saved, even on a restarted node', async () => {
  await using dev = await troupeDev(folder, '--nodes', '1')
  const file = join(folder, 'app.ts')
  const good = readFileSync(file, 'utf8').replace('release 1', 'release 2')
  for (const [broken, text] of [
    [`\nconst = 1\n${good}`, 'app.ts:2:'],
    [`\n\nthrow new Error('at import')\n${good}`, 'app.ts:3:'],
    [
      good.replace('durableKeys', "setup() { throw new Error('in setup') }, durableKeys"),
      'in setup',
    ],
    [`import './later.js'\n${good}`, 'later.js'],
  ] as const) {
    writeFileSync(file, broken)
    expect(await dev.line('"event":"error"')).toContain(text)
    expect(await dev.client.counter('a').release()).toBe('release 1')
  }
  await dev.run('node', 'restart')
  expect(await dev.client.counter('a').release()).toBe('release 1')
  writeFileSync(join(folder, 'later.ts'), '')
  await dev.ready()
  expect(await dev.client.counter('a').release()).toBe('release 2')
})

it.each(['SIGTERM', 'SIGKILL'] as const)(
  'troupe dev leaves no paused or blocked node process running after it receives %s',
  async (signal) => {
    await using dev = await troupeDev(folder)
    void dev.client
      .counter('a', { timeout: '5s' })
      .spin()
      .catch(() => {})
    await dev.run('node', 'pause', (await dev.line('spinning')).includes('node-1') ? '2' : '1')
    await dev.stop(signal)
    const pids = dev.nodes.map(({ pid }) => pid).join()
    const states = () => spawnSync('ps', ['-o', 'state=', '-p', pids], { encoding: 'utf8' }).stdout
    await expect.poll(states, { timeout: 30_000 }).toMatch(/^[Z\s]*$/)
  },
)

it('right after troupe dev reloads the app, one node can spend BoundedCounter amounts that other nodes added', async () => {
  const file = join(folder, 'app.ts')
  const source = `
    import { defineApp } from 'troupe'
    import { BoundedCounterKey, decrementOnDemand, grantOnDemand, writeAll } from 'troupe/replicator'
    const Stock = BoundedCounterKey.create('stock')
    const consistency = writeAll({ timeoutMs: 20_000 })
    export default defineApp({
      name: 'shop',
      entities: {},
      durableKeys: ['stock'],
      setup: ({ data }) => void grantOnDemand(data, Stock),
      http: ({ data }) => async ({ url }, response) => {
        const isSold = url === '/sell' && (await decrementOnDemand(data, Stock, 15, { timeoutMs: 20_000 }))
        await data.update(Stock, (stock) => stock.increment(url === '/add' ? 10 : 0), { consistency })
        response.end(String(isSold))
      },
    })`
  writeFileSync(file, source)
  await using dev = await troupeDev(folder)
  for (const { url } of dev.nodes) await (await fetch(`${url}/add`)).text()
  const sales: string[] = []
  for (const save of [1, 2]) {
    writeFileSync(file, `${source}\nexport const save = ${save}`)
    await dev.ready()
    sales.push(await (await fetch(`${dev.url}/sell`)).text())
  }

  expect(sales).toEqual(['true', 'true'])
})
