import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { copyFileSync, mkdirSync, rmSync, symlinkSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'troupe/client'
import { sampleFolder, troupeStart } from '../../processes/support/troupe-command.ts'
import { root } from '../../repo/repository.ts'
import { newStore } from '../stores.ts'
import type app from './app.ts'

const TIMEOUT_MS = 2_000

/** `lean` is one HTTP request without retries. The others are `connect` with that transport. */
export type Generator = 'lean' | 'http' | 'websocket'

/** `troupe start` nodes with default settings on a new PostgreSQL. */
export async function startNodes(
  count: number,
  heapMb?: number,
  appFile = 'app.ts',
  variables = {},
) {
  const place = await newStore('postgres')
  const folder = sampleFolder()
  copyFileSync(join(root, 'test/bench/overload', appFile), join(folder, 'app.ts'))
  mkdirSync(join(folder, 'node_modules'), { recursive: true })
  symlinkSync(join(root, 'node_modules/pg'), join(folder, 'node_modules/pg'))
  const token = randomUUID()
  const env = {
    TROUPE_STORE: place.store,
    TROUPE_TOKEN: token,
    ...variables,
    ...(heapMb && { NODE_OPTIONS: `--max-old-space-size=${heapMb}` }),
  }
  const nodes: Awaited<ReturnType<typeof troupeStart>>[] = []
  while (nodes.length < count) nodes.push(await troupeStart(folder, env))
  const urls = nodes.map(({ url }) => url)
  const agent = new Agent({ keepAlive: true, maxFreeSockets: 10_000 })
  return {
    urls,
    store: place.store,
    clients: (transport: 'http' | 'websocket') =>
      urls.map((url) => connect<typeof app>(url, { token, transport })),
    /** Resolves with the result, or rejects with an error that has a code. */
    post: (n: number, path: string, args: unknown[] = [], timeoutMs = 60_000) =>
      new Promise<unknown>((resolve, reject) => {
        const headers = { authorization: `Bearer ${token}`, 'troupe-timeout': timeoutMs }
        const url = `${urls[n % count]}/_troupe/entities/${path}`
        const sent = request(url, { method: 'POST', agent, headers }, (reply) => {
          let text = ''
          reply.on('data', (more) => (text += more)).on('error', reject)
          reply.on('end', () => {
            const { result, error } = JSON.parse(text)
            if (error === undefined) resolve(result)
            else reject(Object.assign(new Error(error.message), error))
          })
        })
        const timer = setTimeout(() => sent.destroy(), timeoutMs + 500)
        sent.on('error', reject).on('close', () => clearTimeout(timer))
        sent.end(JSON.stringify(args))
      }),
    /** The largest value of a metric on any node. */
    async metric(name: string) {
      const texts = await Promise.all(
        urls.map(async (url) => (await fetch(`${url}/_troupe/metrics`)).text()),
      )
      const series = texts.join('\n').matchAll(new RegExp(`^${name}(?:\\{.*\\})? (\\S+)$`, 'gm'))
      return Math.max(...Array.from(series, ([, value]) => Number(value)))
    },
    /** Throws if a node has ended by itself, or has logged trouble with its lease or membership. */
    async stop(mayLoseLease = false) {
      agent.destroy()
      const isUp = await Promise.all(
        urls.map((url) =>
          fetch(`${url}/_troupe/ready`).then(
            ({ ok }) => ok,
            () => false,
          ),
        ),
      )
      const logs = await Promise.all(nodes.map(async (node) => (await node.stop('SIGKILL')).output))
      await place.remove()
      rmSync(folder, { recursive: true })
      const lines = logs.join('\n').split('\n')
      assert.ok(!isUp.includes(false), `a node has ended:\n${lines.slice(-20).join('\n')}`)
      if (mayLoseLease) return
      assert.deepEqual(
        lines.filter((line) => /"level":[45]0.*(\blease|unreachable|downed|paused)/.test(line)),
        [],
      )
    },
  }
}

export type Nodes = Awaited<ReturnType<typeof startNodes>>

/** Runs `act(0)`, `act(1)` and so on, `width` at a time, while `goesOn`. Returns their number. */
export async function closedLoop(
  width: number,
  goesOn: (n: number) => boolean,
  act: (n: number) => Promise<unknown>,
) {
  let next = 0
  await Promise.all(
    Array.from({ length: width }, async () => {
      while (goesOn(next)) await act(next++)
    }),
  )
  return next
}

export interface Overload {
  readonly generator: Generator
  /** The offered rate, in multiples of the capacity. */
  readonly factor: number
  readonly seconds: number
  readonly entities: number
}

/** Measures the capacity in a closed loop. Then offers more in an open loop, and half of it afterwards. */
export async function overload(nodes: Nodes, { generator, factor, seconds, entities }: Overload) {
  const clients = generator === 'lean' ? [] : nodes.clients(generator)
  const run = randomUUID().slice(0, 8)
  const idOf = (n: number) => `${run}-${(n * 7_919) % entities}`
  const calls = { confirmed: 0, unknown: 0, refused: 0 }
  /** Resolves with the latency; Infinity after a failure. */
  const call = async (n: number, timeout = TIMEOUT_MS) => {
    const startedAt = performance.now()
    try {
      await (clients[n % clients.length]?.counter(idOf(n), { timeout }).work() ??
        nodes.post(n, `counter/${idOf(n)}/work`, [], timeout))
      calls.confirmed++
      return performance.now() - startedAt
    } catch (error) {
      calls[(error as { code?: string }).code === 'OVERLOADED' ? 'refused' : 'unknown']++
      return Infinity
    }
  }
  const busyFor = (ms: number) => {
    const end = performance.now() + ms
    return closedLoop(
      32,
      () => performance.now() < end,
      (n) => call(n, 60_000),
    )
  }
  const measuredMs = Math.min(seconds * 1_000, 4_000)
  await busyFor(measuredMs / 2)
  const capacity = ((await busyFor(measuredMs)) * 1_000) / measuredMs
  const heaps: Promise<number>[] = []
  await nodes.metric('process_resident_memory_bytes')
  const sampler = setInterval(
    () => heaps.push(nodes.metric('process_resident_memory_bytes')),
    (seconds * 1_000) / 3.01,
  )
  const during = await openLoop(factor * capacity, seconds, call)
  clearInterval(sampler)
  const after = await openLoop(capacity / 2, Math.min(seconds, 10), call)
  const inTime = (await Promise.all(during)).filter((ms) => ms <= TIMEOUT_MS).length
  const lastSlow = (await Promise.all(after)).findLastIndex((ms) => ms > 250)
  let applied = 0
  await closedLoop(
    32,
    (n) => n < entities,
    async (n) => {
      const count = (await nodes.post(n, `counter/${run}-${n}/get`)) as number
      applied += count
    },
  )
  const { confirmed, unknown } = calls
  assert.ok(
    applied >= confirmed && applied <= confirmed + unknown,
    `${applied} calls were applied of ${JSON.stringify(calls)}`,
  )
  const rssMb = (await Promise.all(heaps)).map((bytes) => bytes / 1e6)
  return {
    /** The calls that were offered during the overload and answered in time, as a share of the capacity. */
    answered: inTime / (capacity * (seconds + TIMEOUT_MS / 1_000)),
    capacity,
    /** Until the last call that took over 250 ms began. */
    recoverySeconds: (lastSlow + 1) / (capacity / 2),
    firstThirdMb: rssMb[0] ?? 0,
    lastThirdMb: rssMb.at(-1) ?? 0,
    ...calls,
  }
}

/** Starts calls at a fixed rate, whether or not earlier ones have ended. */
export async function openLoop<T>(
  perSecond: number,
  seconds: number,
  act: (n: number) => Promise<T>,
) {
  const started: Promise<T>[] = []
  for (const startedAt = performance.now(); started.length < perSecond * seconds; await sleep(5)) {
    const due = (Math.min(performance.now() - startedAt, seconds * 1_000) * perSecond) / 1_000
    while (started.length < due) started.push(act(started.length))
  }
  return started
}
