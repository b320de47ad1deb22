// Runs one network fault on five troupe start nodes and PostgreSQL. Prints their logs, and then the outcome as JSON.
// Arguments: the fault's name, and a built checkout. It must be the first process of new namespaces.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { copyFileSync } from 'node:fs'
import { setPriority } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Host, privateNetwork } from '../../acceptance/namespaces.ts'
import { FAULTS, runFault } from './network-faults.ts'
import { NODES, type Report } from './network-sample.ts'
import { postgresPrograms, startPostgres } from './postgres-server.ts'

const [faultName, checkout = ''] = process.argv.slice(2)
assert.equal(process.pid, 1, 'expected new namespaces; run real-network.long.test.ts')
// The input ends with the test, however that ends. The kernel then ends the other processes of the namespace.
process.stdin.on('end', () => process.exit(1)).resume()
// Other tests must not pause the nodes.
setPriority(-10)
// All files, and PostgreSQL's shared memory, vanish with the namespace.
const FOLDER = (process.env['TMPDIR'] = '/dev/shm')
execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', FOLDER])
copyFileSync(new URL('network-sample.ts', import.meta.url), join(FOLDER, 'app.ts'))

const network = privateNetwork()
const storeIp = network.addAlias()
const { url } = await startPostgres(postgresPrograms()!, 'off', storeIp)
const env = { PATH: process.env['PATH'], TROUPE_STORE: url, TROUPE_SECRET: randomUUID() }
const reports: Report[] = []
const ips = new Map<string, string>()

function start(name: string, host: Host): void {
  const troupe = [process.execPath, join(checkout, 'packages/troupe/bin/troupe.js')]
  const flags = ['--name', name, '--advertised-host', host.ip]
  const [program = '', ...args] = [...host.enter, ...troupe, 'start', ...flags]
  spawn(program, args, { cwd: FOLDER, env, stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
    .on('message', (report: Report) => reports.push(report))
    .on('exit', (code) => {
      log(`node ${name} exited with ${code}`)
      setTimeout(() => start(name, host), 1_000)
    })
}

const log = (msg: string) => console.log(JSON.stringify({ time: Date.now(), msg }))
const addresses = (names: readonly string[]) => names.map((name) => ips.get(name)!)

/** The commands take effect together. The rules are on the bridge, so no sender learns of a drop. */
function nft(...commands: string[]): void {
  execFileSync('nft', ['-f', '-'], { input: commands.join('\n') })
  log(commands.join('; '))
}

const rule = (text: string) => `add rule bridge faults drops ${text}`
const between = (left: string[], right: string[], action: string) => [
  rule(`ip saddr { ${left.join()} } ip daddr { ${right.join()} } ${action}`),
  rule(`ip saddr { ${right.join()} } ip daddr { ${left.join()} } ${action}`),
]
const FLOW = 'ip saddr . tcp sport . ip daddr . tcp dport'

nft(
  'add table bridge faults',
  `add set bridge faults opened { typeof ${FLOW}; flags dynamic; }`,
  'add chain bridge faults drops',
  ...['input', 'postrouting'].map(
    (hook) =>
      `table bridge faults { chain ${hook} { type filter hook ${hook} priority 0; jump drops; }; }`,
  ),
)
for (const name of NODES) {
  const host = await network.addHost()
  ips.set(name, host.ip)
  start(name, host)
}

const outcome = await runFault(
  {
    reports,
    now: () => Number(process.hrtime.bigint()) / 1e6,
    sleep,
    cut: (left, right) => nft(...between(addresses(left), addresses(right), 'drop')),
    cutFromStore: (nodes) => nft(...between(addresses(nodes), [storeIp], 'drop')),
    forget(withStore) {
      const all = [...addresses(NODES), ...(withStore ? [storeIp] : [])]
      nft(
        rule(`tcp flags syn add @opened { ${FLOW} }`),
        ...between(all, all, `${FLOW} != @opened drop`),
      )
    },
    heal: () => nft('flush chain bridge faults drops'),
  },
  FAULTS.find(({ name }) => name === faultName)!,
)
process.stdout.write(`outcome: ${JSON.stringify(outcome)}\n`, () => process.exit())
