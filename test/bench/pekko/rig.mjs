// Processes and rounds. Everything listens on loopback and lives in one temporary folder.
import { execFileSync, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import fs from 'node:fs'

import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'

const flag = { type: 'boolean' }
export const { values: flags, positionals: asked } = parseArgs({
  allowPositionals: true,
  options: {
    quick: flag,
    json: flag,
    list: flag,
    ours: flag,
    erlang: flag,
    against: { type: 'string' },
    profile: { type: 'string' },
    warm: { type: 'string' },
  },
})
export const size = (full, quick) => (flags.quick ? quick : full)
export const median = (values) => values.toSorted((a, b) => a - b)[values.length >> 1]
export class Missing extends Error {}

export const temp = fs.mkdtempSync(join(tmpdir(), 'race-'))
fs.cpSync(import.meta.dirname, temp, { recursive: true })
execFileSync('chmod', ['-R', 'u+w,a+rX', temp])

const running = new Set()

process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')

  fs.rmSync(temp, { recursive: true, force: true, maxRetries: 5 })
})
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(130))

export function need(program) {
  try {
    execFileSync('sh', ['-c', 'command -v "$0"', program])
  } catch {
    throw new Missing(`${program} is not installed`)
  }
}

export function own(child) {
  running.add(child)
  child.ended = once(child, 'close').then(() => running.delete(child))
  return child
}

/** A profile is written only by a process that ends by itself. */
export async function stopAll() {
  const all = [...running]
  for (const child of all) child.stdin?.end()
  const late = setTimeout(
    () => all.forEach((child) => child.kill('SIGKILL')),
    flags.profile ? 30_000 : 0,
  )
  await Promise.all(all.map((child) => child.ended))
  clearTimeout(late)
}

export async function until(what, isDone, everyMs = 20) {
  for (const end = Date.now() + 120_000; !(await isDone()); await sleep(everyMs))
    if (Date.now() > end) throw new Error(`not within two minutes: ${what}`)
}

export async function freePort() {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address()
  await new Promise((done) => server.close(done))
  return port
}

/** Starts a process that takes commands, and waits until it is ready. */
async function worker(program, args, answersOn) {
  const start = performance.now()
  const child = own(
    spawn(program, args.map(String), { cwd: temp, stdio: ['pipe', 'pipe', 'pipe', 'pipe'] }),
  )
  let log = ''
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (text) => (log = (log + text).slice(-4000)))
  child.stdin.on('error', () => {})
  const lines = createInterface(child.stdio[answersOn])[Symbol.asyncIterator]()
  async function answer(to) {
    const late = setTimeout(() => child.kill('SIGKILL'), 300_000)
    let line
    do line = await lines.next()
    while (!line.done && !line.value.startsWith('@'))
    clearTimeout(late)
    if (!line.done) return JSON.parse(line.value.slice(1))
    await child.ended
    throw new Error(
      `${program}, ${to}: ${log.match(/^\w*Error\b.*/gm)?.at(-1) ?? child.signalCode ?? log.slice(-300)}`,
    )
  }
  await answer('start')
  child.startMs = performance.now() - start
  child.isJvm = program === 'java'
  child.call = (...words) => (child.stdin.write(`${words.join(' ')}\n`), answer(words[0]))
  return child
}

let profiles = 0
export const current = { name: '' }
export const profileFlags = (role) =>
  flags.profile
    ? [
        '--cpu-prof',
        `--cpu-prof-dir=${resolve(flags.profile)}`,
        `--cpu-prof-name=${current.name}-${++profiles}-${role}.cpuprofile`,
      ]
    : []

/** Returns a function that starts a node on the packages of a built checkout. */
export function troupeIn(checkout, role) {
  const folder = join(temp, role)
  fs.cpSync(join(temp, 'sides'), folder, { recursive: true })
  fs.symlinkSync(resolve(checkout, 'node_modules'), join(folder, 'node_modules'))
  const file = join(folder, 'node.mjs')
  return (...args) =>
    worker(process.execPath, ['--expose-gc', ...profileFlags(role), file, ...args], 3)
}

let classPath
export function buildPekko() {
  if (classPath) return
  for (const program of ['mvn', 'javac']) need(program)
  const cwd = join(temp, 'jvm')
  execFileSync('mvn', ['-q', '-B', 'dependency:build-classpath', '-Dmdep.outputFile=jars'], {
    cwd,
    timeout: 600_000,
    stdio: 'pipe',
  })
  const path = `${cwd}:${fs.readFileSync(join(cwd, 'jars'), 'utf8')}`
  execFileSync('javac', ['-parameters', '-cp', path, 'Node.java'], { cwd, stdio: 'pipe' })
  classPath = path
}
export const pekko = (...args) => worker('java', ['-cp', classPath, 'Node', ...args], 1)

const cookie = randomUUID()
/** Starts a node of distributed Erlang. Its name holds its port, so that no epmd runs. */
export async function erlang(port, seed) {
  need('erlc')
  const folder = join(temp, 'erlang')
  if (!fs.existsSync(join(folder, 'race.beam')))
    execFileSync('erlc', ['-Werror', 'race.erl'], { cwd: folder })
  const args = [
    `-name n${port || (await freePort())}@127.0.0.1 -setcookie ${cookie} -start_epmd false -epmd_module race`,
    '-kernel inet_dist_use_interface {127,0,0,1} +P 2000000 +zdbbl 32768',
    // Idle schedulers would otherwise spin, and take the cores from the other node.
    '+sbwt none +sbwtdcpu none +sbwtdio none',
    `-noshell -pa erlang -s race main -extra ${seed}`,
  ]
  return worker('erl', args.join(' ').split(' '), 1)
}

/** Nodes that are Up and host entities and replicated data. The first is the oldest. */
export async function cluster(start, count) {
  const seed = await freePort()
  const nodes = [await start(seed, seed)]
  nodes.push(...(await Promise.all(Array.from({ length: count - 1 }, () => start(0, seed)))))
  for (const each of nodes)
    await until('all Up', async () => (await each.call('members')) === count)
  for (const each of nodes) await each.call('host')
  // Until all have registered: else the first gets all shards, and they move while we measure.
  if (count > 1) await sleep(nodes[0].isJvm ? 3000 : 1200)
  return nodes
}

const proc = (pid, file) => fs.readFileSync(`/proc/${pid}/${file}`, 'utf8')
export const sum = (values) => values.reduce((a, b) => a + b, 0)
export const megabytes = ({ pid }, field) =>
  Number(proc(pid, 'status').match(`${field}:\\s+(\\d+)`)[1]) / 1024
export const cpuMs = (processes) =>
  10 *
  sum(
    processes.flatMap(({ pid }) =>
      proc(pid, 'stat').split(') ')[1].split(' ').slice(11, 13).map(Number),
    ),
  )
export const total = async (nodes, command) =>
  sum(await Promise.all(nodes.map((each) => each.call(command))))

/** Waits up to 3 s for background work, such as compilation or gossip, left by the previous round. */
async function settle() {
  const all = [...running]
  for (let i = 0; i < size(15, 1); i++) {
    const before = cpuMs(all)
    await sleep(200)
    if (cpuMs(all) - before <= 50) return
  }
}

/** One round, with its rate and the CPU time of `processes` for each operation. */
export async function timed(processes, round) {
  await settle()
  const waiting = [...running].filter((child) => !processes.includes(child))
  const [before, waitingBefore] = [cpuMs(processes), cpuMs(waiting)]
  const result = await round()
  return {
    ...result,
    waitingCores: (cpuMs(waiting) - waitingBefore) / result.ms,
    rate: (result.ops / result.ms) * 1000,
    cpuUs: ((cpuMs(processes) - before) * 1000) / result.ops,
  }
}

/** Warms up, then measures. JVMs get time until their compilers were nearly idle for three rounds in a row. */
export async function* rounds(processes, round) {
  yield
  const ms = size(1000, 400)
  let isWarm = true
  for (let i = 0; i < 2; i++) await round(ms)
  if (processes[0].isJvm) {
    let calm = 0
    for (
      const end = Date.now() + 1000 * (flags.warm ?? size(90, 2));
      calm < 3 && Date.now() < end;
    ) {
      const before = await total(processes, 'jit')
      await round(1000)
      calm = (await total(processes, 'jit')) - before < 100 * processes.length ? calm + 1 : 0
    }
    isWarm = calm > 1
  }
  const results = []
  for (let i = 0; i < size(9, 3); i++) {
    yield
    results.push({ ...(await timed(processes, () => round(ms))), isWarm })
  }
  return results
}
