import { once } from 'node:events'
import {
  appendFileSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'troupe/client'
import type { LocalNode } from 'troupe/launcher'
import { afterAll, describe, expect, it } from 'vitest'
import type sample from '../support/debugging-sample.ts'
import { attach } from '../support/inspector-client.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { troupe } from '../support/troupe-command.ts'

const source = readFileSync(join(import.meta.dirname, '../support/debugging-sample.ts'), 'utf8')
const BREAKPOINT = source.split('\n').findIndex((line) => line.endsWith('// breakpoint'))
/** Longer than the sample's timeouts, a store call, and the time to down a node. */
const PAUSE_MS = Number(process.env['PAUSE_MS'] ?? 7_000)
const PATIENCE = { timeout: 60_000, interval: 20 }

const programs = postgresPrograms()
const postgres = programs === undefined ? undefined : await startPostgres(programs)
const folders = mkdtempSync(join(tmpdir(), 'troupe-debugging-'))
afterAll(async () => {
  await postgres?.stop()
  rmSync(folders, { recursive: true })
})

function project() {
  const folder = mkdtempSync(join(folders, 'app'))
  writeFileSync(join(folder, 'app.ts'), source)
  return folder
}

async function dev(folder: string, flags: string[], variables = {}) {
  const command = troupe(folder, ['dev', '--json', '--port', '0', ...flags], variables)
  const ready = async () =>
    JSON.parse(await command.line('"event":"ready"')) as { url: string; nodes: LocalNode[] }
  const { url, nodes } = await ready()
  const fault = (name: string) =>
    fetch(`${url}/_troupe/nodes/${name}?node=3`, { method: 'POST' }).then(({ status }) => status)
  return { ...command, ready, url, nodes, fault, client: connect<typeof sample>(url) }
}

/** Sets the breakpoint on all nodes. Returns the function that awaits the next pause of any. */
async function breakOn(nodes: readonly LocalNode[]) {
  const debuggers = await Promise.all(nodes.map(({ inspectPort }) => attach(inspectPort!)))
  for (const each of debuggers) await each.breakAt('app.ts', BREAKPOINT)
  return () =>
    Promise.race(debuggers.map(async (each, i) => ({ ...(await each.paused()), node: nodes[i]! })))
}

const runsIn = (output: string) => output.match(/ran \w+ \w+/g)?.toSorted()
const portsOf = (nodes: readonly LocalNode[]) => nodes.map(({ inspectPort }) => inspectPort)

describe.concurrent('troupe dev with a debugger', () => {
  it('keeps a three-node cluster intact while one node is paused at a breakpoint', async ({
    expect,
  }) => {
    await using cluster = await dev(project(), ['--inspect-port', '0', '--verbose'])
    const { client, nodes, url } = cluster
    const nextPause = await breakOn(nodes)
    await client.order('a').placeLater()
    await cluster.line('ran task a')
    const pausing = nextPause()
    const placed = connect<typeof sample>(url).order('b', { timeout: '10m' }).place()
    const pause = await pausing
    expect(await pause.evaluate('count')).toBe(2)
    const held = sleep(PAUSE_MS)
    await cluster.line(`"${pause.node.name}","message":"is at a breakpoint`)
    const queued = client.stock('b', { timeout: '10m' }).taken()
    await held
    const others = await Promise.all([1, 2, 3].map(async () => (await fetch(url)).text()))
    expect(others).not.toContain(pause.node.name)
    await pause.resume()

    expect([await placed, await queued]).toEqual([2, 2])
    await expect.poll(() => client.order('a').placed(), PATIENCE).toBe(1)
    await expect.poll(() => client.stock('b').lag(), PATIENCE).toBeLessThan(1_000)

    expect(await cluster.fault('pause')).toBe(200)
    await cluster.line('member removed')
    expect(await cluster.fault('resume')).toBe(200)
    await cluster.line('"node-3","message":"is up"')
    await attach(nodes[2]!.inspectPort!)

    const { output } = await cluster.stop()
    expect(runsIn(output)).toEqual(['ran place b', 'ran take b', 'ran task a'])
    expect(output.slice(0, output.indexOf('"message":"pause"'))).not.toMatch(/WARN|ERROR|exited/)
  }, 300_000)

  it('can reload the app or shut down while its only node is paused at a breakpoint', async () => {
    const folder = project()
    const store = postgres === undefined ? [] : ['--store', postgres.url]
    const variables = { NODE_OPTIONS: '--inspect=127.0.0.1:0' }
    await using cluster = await dev(folder, ['--nodes', '1', ...store], variables)
    const stop = async (id: string, nodes: readonly LocalNode[]) => {
      const pausing = (await breakOn(nodes))()
      const taken = cluster.client.stock(id, { timeout: '10m' }).take(1)
      return { ...(await pausing), taken }
    }
    const first = await stop('a', cluster.nodes)
    const held = sleep(PAUSE_MS)
    if (postgres !== undefined) {
      for (const args of [['dev'], ['start', '--host', '127.0.0.1']]) {
        const { output } = await troupe(folder, [...args, '--port', '0', ...store]).ended
        expect(output).toMatch(/START_FAILED: .* is in use by .*troupe dev/)
      }
    }
    await held
    await first.resume()
    expect(await first.taken).toBe(1)
    // A cluster's epochs start at the second in which it was founded, and the breakpoint has stopped the clock. A reload
    // within that same second would reuse them, which the store corrects with a warning.
    await sleep(1_100)

    const second = await stop('b', cluster.nodes)
    appendFileSync(join(folder, 'app.ts'), '// saved\n')
    const { nodes } = await cluster.ready()
    expect(portsOf(nodes)).toEqual(portsOf(cluster.nodes))
    expect([await second.taken, await cluster.client.stock('a').taken()]).toEqual([1, 1])

    const pausing = (await breakOn(nodes))()
    const request = { method: 'POST', body: '[1]' }
    void fetch(`${cluster.url}/_troupe/entities/stock/c/take`, request).catch(() => {})
    await pausing
    await cluster.line('is at a breakpoint')
    const { code, output } = await cluster.stop('SIGINT')
    expect(code).toBe(0)
    expect(runsIn(output)?.filter((run) => run.endsWith(' a'))).toEqual(['ran take a'])
    expect(output).not.toMatch(/WARN(?!.*fsync)|ERROR|already in use/)
  }, 300_000)
})

describe('troupe dev', () => {
  it('passes .env variables to the nodes without overriding the real environment', async () => {
    const folder = project()
    const write = (text: string) => writeFileSync(join(folder, '.env'), text)
    write('\uFEFFMAILER="test one"\r\nREAL=file\r\nTROUPE_STORE=from-file\r\n')
    const variables = { REAL: 'real', TROUPE_STORE: 'from-environment', TROUPE_PORT: 'none' }
    await using cluster = await dev(folder, ['--nodes', '1'], variables)
    const stock = cluster.client.stock('a')
    expect([await stock.variable('MAILER'), await stock.variable('REAL')]).toEqual([
      'test one',
      'real',
    ])
    expect(readdirSync(folder).toSorted()).toEqual(['.env', '.troupe', 'app.ts'])

    write('OTHER=2')
    await cluster.ready()
    expect([await stock.variable('MAILER'), await stock.variable('OTHER')]).toEqual([
      undefined,
      '2',
    ])

    await expect(stock.shout('\x1b[2J\x9b\x07')).rejects.toThrow('shouted')
    await cluster.line('Error: \\u001b[2J\\u009b\\u0007 shouted')
    writeFileSync(join(folder, 'app.ts'), String.raw`throw new Error('\x1b\x9b')`)
    await cluster.line('"event":"error"')
    expect((await cluster.stop()).output).not.toMatch(/[^\P{Cc}\n]/u)
  })

  it('if the app loads env files itself, does not set a .env variable that .env.local also sets', async () => {
    const folder = project()
    const write = (name: string, text: string) => writeFileSync(join(folder, name), text)
    write('.env', 'MAIL=live\nPAY=live\nCITY=Köln\n')
    write('.env.local', 'MAIL=sandbox\n')
    for (const name of ['.env.example', '.env.production']) write(name, 'CITY=\n')
    await using cluster = await dev(folder, ['--nodes', '1'], { NODE_ENV: 'staging' })
    const read = () =>
      Promise.all(['MAIL', 'PAY', 'CITY'].map((name) => cluster.client.stock('a').variable(name)))
    expect(await read()).toEqual(['live', 'live', 'Köln'])

    write('app.ts', `${source}\nexport const load = () => process.loadEnvFile()`)
    await cluster.ready()
    expect(await read()).toEqual([undefined, 'live', 'Köln'])

    write('.env.staging.local', 'PAY=sandbox\n')
    await cluster.ready()
    expect(await read()).toEqual([undefined, undefined, 'Köln'])

    write('.env', '\0encrypted')
    await cluster.ready()
    const { output } = await cluster.stop()
    expect(output).toContain('.env.local also sets MAIL')
    expect(output).toContain('cannot read .env')
    expect(output).not.toContain('sandbox')
  })

  it('exits with code 1 and names the inspector port if that port is in use', async () => {
    await using busy = createServer().listen(0, '127.0.0.1')
    await once(busy, 'listening')
    const { port } = busy.address() as AddressInfo
    const flags = ['--nodes', '1', '--port', '0', '--inspect-port', String(port)]

    expect(await troupe(project(), ['dev', ...flags]).ended).toMatchObject({
      code: 1,
      output: expect.stringContaining(`cannot open the inspector port ${port}; stop the program`),
    })
  })
})
