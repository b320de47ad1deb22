/** The local cluster fails as production does. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { Server } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { testApp } from 'troupe/test'
import { describe, expect, it, onTestFinished } from 'vitest'
import { freePort } from '../support/loopback.ts'
import { startSwitchboard } from '../support/switchboard.ts'
import tally from '../support/tally-sample.ts'
import { sampleFolder, troupeDev, troupeStart } from '../support/troupe-command.ts'

const PATIENT = { timeout: 90_000, interval: 200 }

function removedLater(folder: string): string {
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

/** Three nodes of the tally app. */
interface Nodes {
  get(index: number, path: string): Promise<Response>
  isolateThird(): Promise<unknown>
  /** Whether each node's first process has ended. */
  ended(): boolean[]
  until(condition: () => Promise<boolean>): Promise<unknown>
}

async function outcomeOfPartition(nodes: Nodes) {
  const text = async (index: number, path: string) => (await nodes.get(index, path)).text()
  const itemsOn = async (index: number) => JSON.parse(await text(index, '/')).items as string[]
  await nodes.isolateThird()
  const [minority, majority] = await Promise.all([
    text(2, '/add-at-majority/minority'),
    text(0, '/add/majority'),
  ])
  // Nothing heals the partition, so that write can come only through the store.
  await nodes.until(async () => (await itemsOn(0)).length + (await itemsOn(1)).length === 4)
  await nodes.until(async () => nodes.ended().includes(true))
  return { confirmed: { minority, majority }, items: await itemsOn(1), ended: nodes.ended() }
}

const until = (condition: () => Promise<boolean>) => expect.poll(condition, PATIENT).toBe(true)

describe('a partition of one of three nodes', { timeout: 240_000 }, () => {
  const OUTCOME = {
    confirmed: { minority: 'false', majority: 'true' },
    items: ['majority', 'minority'],
    ended: [false, false, true],
  }

  it('ends that node, which hands over its write, under testApp', async () => {
    await using t = await testApp(tally, { strict: false })
    const systems = t.nodes.map(({ system }) => system)

    const outcome = await outcomeOfPartition({
      get: (index, path) => t.nodes[index]!.fetch(path),
      isolateThird: async () => t.network.partition([t.nodes[2]!]),
      ended: () => systems.map(({ coordinatedShutdown }) => coordinatedShutdown.isFailure),
      async until(condition) {
        for (let s = 0; s < 30 && !(await condition()); s++) await t.clock.advance('1s')
      },
    })

    expect(outcome).toEqual(OUTCOME)
  })

  it('does the same under troupe dev', async () => {
    await using dev = await troupeDev(removedLater(sampleFolder('tally-sample.ts')))

    const outcome = await outcomeOfPartition({
      get: (index, path) => fetch(dev.nodes[index]!.url + path),
      // The fault's reply can overtake its request to the nodes, which a status request cannot.
      isolateThird: () =>
        fetch(`${dev.url}/_troupe/nodes/isolate?node=3`, {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
        }).then(() => fetch(`${dev.url}/_troupe/status`)),
      ended: () => dev.nodes.map(({ pid }) => !isRunning(pid)),
      until,
    })

    expect(outcome).toEqual(OUTCOME)
  })

  it('does the same under troupe start', async () => {
    const project = removedLater(sampleFolder('tally-sample.ts'))
    const store = removedLater(mkdtempSync(join(tmpdir(), 'troupe-')))
    const board = await startSwitchboard()
    onTestFinished(() => board.close())
    const ports = [await freePort(), await freePort(), await freePort()]
    const nodes: Awaited<ReturnType<typeof troupeStart>>[] = []
    for (const [index, port] of ports.entries()) {
      const node = await troupeStart(project, {
        TROUPE_STORE: store,
        TROUPE_ADVERTISED_HOST: '127.0.0.1',
        TROUPE_CLUSTER_PORT: String(port),
        SWITCHBOARD: `${board.port} ${index}`,
      })
      onTestFinished(async () => void (await node.stop('SIGKILL')))
      nodes.push(node)
    }

    const outcome = await outcomeOfPartition({
      get: (index, path) => fetch(nodes[index]!.url + path),
      isolateThird: async () =>
        (board.isCut = (client, port) => (client === '2') !== (port === ports[2])),
      ended: () => nodes.map(({ pid }) => !isRunning(pid!)),
      until,
    })

    expect(outcome).toEqual(OUTCOME)
  })
})

it(
  'troupe node cut-store fences a node, and then has it evicted, although it reaches its peer',
  { timeout: 240_000 },
  async () => {
    await using dev = await troupeDev(removedLater(sampleFolder()), '--nodes', '2')
    const status = async () =>
      JSON.parse(await (await fetch(`${dev.url}/_troupe/status`)).text()).result.nodes

    expect((await dev.run('node', 'cut-store', '1')).output).toBe('cut node-1 from the store')
    await expect.poll(async () => (await status())[0].answer?.isFenced, PATIENT).toBe(true)
    expect((await dev.run('status')).output).toContain('cut from the store')
    await expect.poll(async () => (await status())[1].answer?.members.length, PATIENT).toBe(1)
    expect(await dev.client.counter('a').add(1)).toBe(1)
    await dev.run('node', 'heal')

    await expect.poll(async () => (await status())[1].answer?.members.length, PATIENT).toBe(2)
    expect(isRunning(dev.nodes[0]!.pid)).toBe(false)
  },
)

it(
  'troupe node add starts a node with durable keys while an evicted node is still paused',
  { timeout: 240_000 },
  async () => {
    const project = removedLater(sampleFolder('tally-sample.ts'))
    const file = join(project, 'app.ts')
    const source = readFileSync(file, 'utf8')
    writeFileSync(file, source.replace("name: 'tally',", '$& durableKeys: [Count],'))
    await using dev = await troupeDev(project, '--nodes', '2')
    const status = async () =>
      JSON.parse(await (await fetch(`${dev.url}/_troupe/status`)).text()).result.nodes

    await dev.run('node', 'pause', '2')
    await expect.poll(async () => (await status())[0].answer?.members.length, PATIENT).toBe(1)
    await dev.run('node', 'add')

    await expect.poll(async () => (await status())[2].state, PATIENT).toBe('up')
  },
)

it(
  'troupe node add fails if the new node throws in setup, or is not up after 30 s',
  { timeout: 240_000 },
  async () => {
    const project = removedLater(mkdtempSync(join(tmpdir(), 'troupe-add-')))
    writeFileSync(
      join(project, 'app.ts'),
      `import { defineApp } from 'troupe'
    export default defineApp({ name: 'shop', setup({ name }) {
      if (name === 'node-3') throw new Error('no postgres://shop:hunter2@db')
      if (name === 'node-2') return new Promise(() => {})
    } })`,
    )
    await using dev = await troupeDev(project, '--nodes', '1')

    const [hanging, throwing] = [await dev.run('node', 'add'), await dev.run('node', 'add')]

    expect(hanging).toEqual({
      code: 1,
      output: expect.stringContaining('node-2 is not up after 30 s'),
    })
    expect(throwing).toEqual({
      code: 1,
      output: expect.stringMatching(/node-3 failed to start: .*no postgres/),
    })
    const timeline = await (await fetch(`${dev.url}/_troupe/timeline`)).text()
    expect(timeline).toContain('shop:***@db')
    expect(timeline).not.toContain('hunter2')
  },
)

it(
  "troupe dev keeps 300 event streams to one node open, and gives the app's routes the timeouts of Node.js",
  { timeout: 120_000 },
  async () => {
    const project = removedLater(mkdtempSync(join(tmpdir(), 'troupe-streams-')))
    writeFileSync(
      join(project, 'app.ts'),
      `import { defineApp } from 'troupe'
    export default defineApp({ name: 'shop', http: () => ({ url, socket: { server } }, response) =>
      url === '/events' ? response.write('data: 1') : response.end(\`\${server.requestTimeout} \${server.headersTimeout}\`) })`,
    )
    await using dev = await troupeDev(project, '--nodes', '1')
    const streams = await Promise.all(Array.from({ length: 300 }, () => fetch(`${dev.url}/events`)))

    const { requestTimeout, headersTimeout } = new Server()
    expect(await (await fetch(`${dev.url}/timeouts`)).text()).toBe(
      `${requestTimeout} ${headersTimeout}`,
    )
    await Promise.all(streams.map(({ body }) => body!.cancel()))
  },
)

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}
