// Runs troupe start nodes under load and faults, and writes the call history to FOLDER/outcome.json.
// Arguments: FOLDER (with app.ts), and `direct` or `pooled`. Started by production.ts in new namespaces.
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { randomInt, randomUUID } from 'node:crypto'
import { openSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { postgresPrograms, startPostgres } from '../processes/support/postgres-server.ts'
import { root } from '../repo/repository.ts'
import { drop, type Host, privateNetwork } from './namespaces.ts'
import type { Call, Outcome } from './production.ts'

interface Node extends Host {
  readonly process: ChildProcess
  /** As a load balancer sees it. */
  isReady: boolean
}

const [folder = '', mode] = process.argv.slice(2)
const IDS = Array.from({ length: 12 }, (_, i) => `c${i}`)
const TOKEN = randomUUID()
const SECRET = randomUUID()
const network = privateNetwork()
const databaseIp = network.addAlias()
const database = await startPostgres(postgresPrograms()!, 'on', databaseIp)
const store = mode === 'pooled' ? await database.pooled() : database.url
const history: Call[] = []
const recoveryMs: Record<string, number> = {}
/** The running processes, in the order of their starts. */
let nodes: Node[] = []

const micros = () => Math.round(performance.now() * 1_000)
const pick = <T>(items: readonly T[]) => items[randomInt(Math.max(items.length, 1))]

async function request(
  { ip }: Host,
  path: string,
  timeoutMs: number,
  body?: unknown,
  key?: string,
) {
  const response = await fetch(`http://${ip}:7070${path}`, {
    ...(body !== undefined && { method: 'POST', body: JSON.stringify(body) }),
    headers: {
      authorization: `Bearer ${TOKEN}`,
      'content-type': 'application/json',
      ...(key && { 'idempotency-key': key }),
    },
    signal: AbortSignal.timeout(timeoutMs),
  })
  const text = await response.text()
  assert(response.ok, `${ip} replied ${response.status} ${text}`)
  return text
}

async function call(
  node: Node,
  id: string,
  amount: number,
  timeoutMs: number,
  start = micros(),
  key?: string,
) {
  const name = amount === 0 ? pick(['get', 'count'] as const)! : 'add'
  const path = `/_troupe/entities/counter/${id}/${name}`
  const { result } = JSON.parse(await request(node, path, timeoutMs, [amount], key))
  history.push({ id, name, amount, result, start, end: micros() })
}

async function until(what: string, condition: () => boolean | Promise<boolean>) {
  for (const deadline = Date.now() + 90_000; !(await condition()); await sleep(100))
    assert(Date.now() < deadline, `timed out waiting until ${what}`)
}

const succeeds = (work: Promise<unknown>) =>
  work.then(
    () => true,
    () => false,
  )

/** Every node gets a new address, and no setting but the store, the secret and the token. */
async function startNode() {
  const host = await network.addHost()
  const log = openSync(join(folder, `${host.ip}.log`), 'w')
  const [program, ...args] = [
    ...host.enter,
    process.execPath,
    join(root, 'packages/troupe/bin/troupe.js'),
    'start',
  ]
  const env = {
    PATH: process.env['PATH'],
    TROUPE_STORE: store,
    TROUPE_SECRET: SECRET,
    TROUPE_TOKEN: TOKEN,
  }
  const node = {
    ...host,
    isReady: false,
    process: spawn(program, args, { cwd: folder, env, stdio: ['ignore', log, log] }),
  }
  nodes.push(node)
  node.process.on('exit', () => (nodes = nodes.filter((each) => each !== node)))
  void probe(node)
  void readThrough(node)
}

async function probe(node: Node) {
  for (; nodes.includes(node); await sleep(500))
    node.isReady = await succeeds(request(node, '/_troupe/ready', 3_000))
}

/** Keeps reading from a node that is cut off or paused, where a second owner would give a stale reply. */
async function readThrough(node: Node) {
  for (; nodes.includes(node); await sleep(25)) void succeeds(call(node, pick(IDS)!, 0, 500))
}

/** Runs `step` in eight loops. The returned function ends them. */
function load(step: () => Promise<void>) {
  const stop = new AbortController()
  const loops = Promise.all(
    Array.from({ length: 8 }, async () => {
      for (; !stop.signal.aborted; await sleep(randomInt(150))) await step()
    }),
  )
  loops.catch(() => stop.abort())
  return () => (stop.abort(), loops)
}

/** Repeats one write through any node until it is acknowledged, so that no outcome stays unknown. */
async function writeWithRetries() {
  const [id, amount, start, key] = [pick(IDS)!, randomInt(1, 100), micros(), randomUUID()]
  for (const deadline = Date.now() + 240_000; ; await sleep(100)) {
    const node = pick(nodes)
    if (node && (await succeeds(call(node, id, amount, 1_500, start, key)))) return
    assert(Date.now() < deadline, `a write to ${id} was never acknowledged`)
  }
}

const view = async (node: Node) =>
  JSON.parse(await request(node, '/view', 5_000)) as { members: string[] }
const writeToAll = (node: Node) => Promise.all(IDS.map((id) => call(node, id, 1, 60_000)))
const owners = () =>
  Promise.all(
    IDS.map((id) => request(nodes[0]!, `/_troupe/entities/counter/${id}/owner`, 60_000, [])),
  )

async function scaleTo(count: number) {
  await Promise.all(Array.from({ length: count - nodes.length }, startNode))
  await until(`${count} nodes form one cluster`, async () => {
    if (nodes.length !== count || !nodes.every(({ isReady }) => isReady)) return false
    return (await Promise.all(nodes.map(view))).every(({ members }) => members.length === count)
  })
}

/** Injects a fault into three nodes, oldest first. It returns the nodes that it must cost. */
async function scenario(
  name: string,
  fault: (a: Node, b: Node, c: Node, recovers: (node: Node) => Promise<void>) => Promise<Node[]>,
) {
  await scaleTo(3)
  await until('every node has entities', async () => new Set(await owners()).size === 3)
  const { members } = await view(nodes[0]!)
  const [a, b, c] = members.map((address) => nodes.find(({ ip }) => address.startsWith(`${ip}:`))!)
  console.log(Date.now(), name, members.join())
  const startedAt = performance.now()
  const lost = await fault(a!, b!, c!, async (node) => {
    await writeToAll(node)
    recoveryMs[name] = Math.round(performance.now() - startedAt)
  })
  await until('the lost nodes have exited', () => lost.every((node) => !nodes.includes(node)))
  assert.equal(nodes.length, 3 - lost.length, `${name} cost another node`)
}

const kill = (...victims: Node[]) => victims.forEach((node) => node.process.kill('SIGKILL'))
const cut = (a: Node, b: Node) => [drop(a, b.ip), drop(b, a.ip)]

async function faults() {
  await scenario('kill -9 of the youngest', async (a, _, c, recovers) => {
    kill(c)
    await recovers(a)
    return [c]
  })
  await scenario('kill -9 of the two oldest', async (a, b, c, recovers) => {
    kill(a, b)
    await recovers(c)
    return [a, b]
  })
  await scenario('a 3 s pause', async (a) => {
    let before: string[] = []
    await until('the rebalance has ended', async () => {
      before = await owners()
      await sleep(6_000)
      return before.join() === (await owners()).join()
    })
    a.process.kill('SIGSTOP')
    await sleep(3_000)
    a.process.kill('SIGCONT')
    await sleep(7_000)
    assert.deepEqual(await owners(), before)
    return []
  })
  await scenario('a long pause', async (a, b, _, recovers) => {
    a.process.kill('SIGSTOP')
    await recovers(b)
    await sleep(500)
    a.process.kill('SIGCONT')
    return [a]
  })
  await scenario('isolation from nodes and database', async (a, b, c, recovers) => {
    const undo = [...cut(a, b), ...cut(a, c), drop(a, databaseIp)]
    await recovers(b)
    await sleep(3_000)
    for (const each of undo) each()
    return [a]
  })
  await scenario('a partition', async (a, b, c, recovers) => {
    for (const other of [b, c]) cut(a, other)
    await recovers(b)
    return [a]
  })
  await scenario('one broken link', async (a, _, c, recovers) => {
    cut(a, c)
    await recovers(a)
    return [c]
  })
  await scenario('a database outage', async (a, b) => {
    await database.crash()
    await sleep(mode === 'pooled' ? 120_000 : 15_000)
    assert.equal(await request(a, '/hit', 10_000), '1')
    assert.equal(await request(b, '/hit', 10_000), '2')
    await database.restart()
    await writeToAll(a)
    await sleep(20_000)
    return []
  })
  await scenario('kill -9 of all', async (a, b, c) => (kill(a, b, c), [a, b, c]))
  await scaleTo(3)
}

/** Replaces every node while callers, which never retry, follow the readiness probes. Returns their calls. */
async function rollingDeploy() {
  let calls = 0
  const stop = load(async () => {
    await call(pick(nodes.filter(({ isReady }) => isReady))!, pick(IDS)!, 1, 30_000)
    calls++
  })
  for (const old of nodes.slice()) {
    await scaleTo(4)
    old.process.kill('SIGTERM')
    await until('the old node has exited', () => !nodes.includes(old))
    assert.equal(old.process.exitCode, 0)
  }
  await stop()
  return calls
}

try {
  await scaleTo(3)
  const stop = load(writeWithRetries)
  await faults()
  await stop()
  const deployCalls = await rollingDeploy()
  await Promise.all(IDS.map((id) => call(nodes[0]!, id, 0, 30_000)))
  const outcome: Outcome = { history, recoveryMs, deployCalls }
  writeFileSync(join(folder, 'outcome.json'), JSON.stringify(outcome))
} finally {
  kill(...nodes)
  await database.stop()
}
process.exit()
