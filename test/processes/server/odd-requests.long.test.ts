// Sends seeded odd requests to every port of real processes. See "Odd requests" in test/README.md.
import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it, vi } from 'vitest'
import { campaignOf, scenarioOf } from '../../apps/ad-server-cluster.ts'
import { root } from '../../repo/repository.ts'
import { oddRequest, type Port, send, TOKEN } from '../support/odd-requests.ts'
import { program, troupe } from '../support/troupe-command.ts'

const {
  TROUPE_ODD_REQUESTS: total,
  TROUPE_ODD_SEED: seed = '1',
  TROUPE_ODD_ONLY: only,
} = process.env
const PORTS = 10
const COUNT = Math.ceil(Number(total ?? 4_000) / PORTS)
const MAY_STALL = total !== undefined
const CLIENTS = 48

const folder = mkdtempSync(join(tmpdir(), 'troupe-odd-'))
afterAll(() => rmSync(folder, { recursive: true }))

const SAMPLE = join(root, 'test/processes/support/odd-sample.mjs')
const AD_SERVER = [process.execPath, join(root, 'apps/ad-server/bin/troupe-ad-server.js')]
const ENV = { TROUPE_TOKEN: TOKEN, TROUPE_ACCEPTABLE_PAUSE_MS: '30000' }
const LOOPBACK =
  '--host 127.0.0.1 --advertised-host 127.0.0.1 --port 0 --drain-ms 0 --keep-alive-ms 2000'.split(
    ' ',
  )
const GATEWAY = [
  ...['alive', 'client.js', '', 'status', 'entities/room'].map((path) => `GET /_troupe/${path}`),
  'POST /_troupe/entities/room/a/post',
  'POST /_troupe/entities/room/b/post',
  ...['live', 'socket', 'edge'].map((path) => `WS /_troupe/${path}`),
]
const APP = [...GATEWAY, 'GET /trailers', 'GET /echo', 'POST /echo', 'WS /chat', 'WS /unknown']
const ADS = [
  'GET /v1/serve?site=site-1&slot=top',
  'GET /v1/imp?t=x',
  'GET /v1/click?t=x',
  'GET /v1/creatives/shoes-1.svg',
  'GET /healthz',
  'POST /v1/serve',
  'WS /v1/serve',
]

describe.concurrent(
  'seeded fuzzing with malformed HTTP and WebSocket requests',
  { timeout: MAY_STALL ? 1_800_000 : 180_000 },
  () => {
    it('causes no errors or socket leaks on the HTTP and cluster ports of troupe start', async () => {
      const flags = [...LOOPBACK, '--store', 'start', '--cluster-host', '127.0.0.1']
      await using node = troupe(folder, ['start', SAMPLE, ...flags], ENV)
      const { port, address } = JSON.parse(await node.line('node is ready'))

      const problems = await problemsIn(node, [], `http://127.0.0.1:${port}/_troupe/ready`, [
        { name: 'start', port, routes: APP },
        {
          name: 'cluster',
          port: Number(address.split(':')[1]),
          routes: ['WS /troupe', 'PTTH /troupe'],
        },
      ])
      expect(problems).toEqual([])
    })

    it('causes no errors or socket leaks in troupe dev and its node', async () => {
      await using dev = troupe(
        folder,
        ['dev', SAMPLE, ...'--json --port 0 --nodes 1'.split(' ')],
        ENV,
      )
      const { url, nodes } = JSON.parse(await dev.line('"event":"ready"'))

      const problems = await problemsIn(dev, [nodes[0].pid], `${url}/echo`, [
        { name: 'dev', port: Number(new URL(url).port), routes: APP },
      ])
      expect(problems).toEqual([])
    })

    it("causes no errors or socket leaks in serveGateway, with or without the app's own WebSockets", async () => {
      await using node = program(folder, [process.execPath, SAMPLE, 'embedded'], ENV)
      const { plain, shared, exclusive, management } = JSON.parse(await node.line('"ports"')).ports

      const problems = await problemsIn(node, [], `http://127.0.0.1:${shared}/_troupe/ready`, [
        { name: 'plain', port: plain, routes: APP },
        { name: 'shared', port: shared, routes: APP },
        { name: 'exclusive', port: exclusive, routes: APP },
        { name: 'management', port: management, routes: ['GET /cluster/members', 'PUT /ready'] },
      ])
      expect(problems).toEqual([])
    })

    it('causes no errors or socket leaks on either port of the ad server', async () => {
      writeFileSync(join(folder, 'catalog.json'), JSON.stringify(scenarioOf(campaignOf('shoes'))))
      const flags = `--store ads --catalog catalog.json --serve-port 0 --admin-token ${TOKEN}`
      await using node = program(
        folder,
        [...AD_SERVER, 'node', ...LOOPBACK, ...flags.split(' ')],
        ENV,
      )
      const { servePort } = JSON.parse(await node.line('"servePort"'))
      const { port } = JSON.parse(await node.line('node is ready'))
      const admin = ['GET /v1/admin/reports', 'PUT /v1/admin/campaigns/a', 'POST /v1/admin/sites']

      const problems = await problemsIn(node, [], `http://127.0.0.1:${servePort}/readyz`, [
        {
          name: 'ads',
          port,
          routes: [...ADS, ...admin, 'GET /_troupe/alive', 'WS /_troupe/socket'],
        },
        { name: 'serving', port: servePort, routes: ADS },
      ])
      expect(problems).toEqual([])
    })

    it("causes no 500 response from the demo page's server, which stays ready", async () => {
      const flags = '--page-port 0 --rate 0 --nodes 1'.split(' ')
      await using demo = program(folder, [...AD_SERVER, ...flags], ENV)
      const [url = '', port] = /http:\/\/127\.0\.0\.1:(\d+)/.exec(await demo.line('http://')) ?? []
      await vi.waitFor(async () => expect((await fetch(`${url}/readyz`)).status).toBe(200), 90_000)
      const routes = [...ADS, 'GET /', 'GET /landing/a', 'GET /beacon?path=/v1/imp?t', 'GET /ad']

      // Its proxy keeps idle connections to the node, so leftover sockets cannot be told from those.
      expect(await problemsOf({ name: 'page', port: Number(port), routes })).toEqual([])
      expect((await fetch(`${url}/readyz`)).status).toBe(200)
    })
  },
)

/** The problems that the requests cause. The process and its `children` must go on, log no error, and close every socket. */
async function problemsIn(
  command: ReturnType<typeof program>,
  children: number[],
  probe: string,
  ports: Port[],
): Promise<string[]> {
  const pids = [command.pid!, ...children]
  await vi.waitFor(async () => expect((await fetch(probe)).status).toBe(200), 60_000)
  const before = new Set(pids.flatMap(socketsOf))
  const problems: string[] = []
  try {
    problems.push(...(await Promise.all(ports.map(problemsOf))).flat())
    const leftover = () => pids.flatMap(socketsOf).filter((socket) => !before.has(socket))
    await vi.waitFor(() => expect(leftover()).toEqual([]), 20_000).catch(() => {})
    problems.push(...leftover().map((socket) => `leftover socket: ${describeSocket(socket)}`))
    expect((await fetch(probe)).status).toBe(200)
  } catch (error) {
    problems.push(String(error))
  }
  const { output } = await command.stop()
  const logged = /^.*("level":(50|60|"error"|"fatal")|Warning: ).*|^\w*Error\b.*(\n.*){0,10}/gm
  return [...(output.match(logged) ?? []).slice(0, 5), ...problems]
}

async function problemsOf(port: Port): Promise<string[]> {
  const all = Array.from({ length: COUNT }, (_, index) => `${seed}/${port.name}/${index}`)
  const ids = only === undefined ? all : only.includes(`/${port.name}/`) ? [only] : []
  const problems: string[] = []
  const statuses = new Set<number>()
  const stalled: Promise<void>[] = []
  const client = async () => {
    for (let id = ids.shift(); id !== undefined && problems.length < 5; id = ids.shift()) {
      const request = oddRequest(id, port, MAY_STALL)
      const text = Buffer.concat(request.pieces)
        .toString('latin1')
        .replaceAll(/(.{1,5}?)\1{20,}/gs, '$1…')
      const name = `${id}, ${request.ending}, ${JSON.stringify(text.slice(0, 1_000))}`
      const sent = send(port.port, request).then(
        (replies) => {
          for (const status of replies) statuses.add(status)
          if (replies.includes(500)) problems.push(`status 500 for ${name}`)
        },
        (error: Error) => void problems.push(`${error.message} for ${name}`),
      )
      if (request.ending === 'Stall') stalled.push(sent)
      else await sent
    }
  }
  await Promise.all(Array.from({ length: CLIENTS }, client))
  await Promise.all(stalled)
  // A port that refused everything would prove little.
  const hasSockets = !['serving', 'management', 'page'].includes(port.name)
  const expected = [
    400,
    431,
    ...(hasSockets ? [101] : []),
    ...(port.name === 'cluster' ? [] : [200]),
  ]
  if (only === undefined && problems.length === 0)
    expect([...statuses], port.name).toEqual(expect.arrayContaining(expected))
  return problems.slice(0, 5)
}

/** The inodes of the network sockets of a process, which must still run. Only Linux lists them. */
function socketsOf(pid: number): string[] {
  process.kill(pid, 0)
  if (process.platform !== 'linux') return []
  const inodes = readdirSync(`/proc/${pid}/fd`).flatMap((fd) => {
    try {
      return /^socket:\[(\d+)\]$/.exec(readlinkSync(`/proc/${pid}/fd/${fd}`))?.[1] ?? []
    } catch {
      // It was closed meanwhile.
      return []
    }
  })
  // A socket that was reset is in no table. The pipes to child processes are in this one.
  const local = new Set(readFileSync('/proc/net/unix', 'utf8').split(/\s+/))
  return inodes.filter((inode) => !local.has(inode))
}

function describeSocket(inode: string): string {
  const rows = readFileSync('/proc/net/tcp', 'utf8').split('\n')
  return rows.find((row) => row.includes(` ${inode} `))?.slice(0, 60) ?? `${inode}, reset`
}
