// joiner-program.mjs CHECKOUT KEYS: a fourth node joins three that hold KEYS counters, all in this process and over
// loopback. Prints the CPU time from its start until it is complete, and the time from Up until then.
import { equal } from 'node:assert/strict'
import { createRequire } from 'node:module'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'

const [checkout, keys] = [process.argv[2], Number(process.argv[3])]
const load = (name) => import(pathToFileURL(createRequire(`${checkout}/test/`).resolve(name)).href)
const { ActorSystem, Behaviors } = await load('troupe/actor')
const { Cluster } = await load('troupe/cluster')
const { DistributedData, GCounterKey } = await load('troupe/replicator')
const logger = { trace() {}, debug() {}, info() {}, warn() {}, error() {}, child: () => logger }
const patient = { timeoutMs: 120_000 }
const seeds = []

async function join() {
  const system = ActorSystem.create(Behaviors.empty, 'bench', { logger })
  const cluster = await Cluster.start(system, { host: '127.0.0.1', port: 0, seeds: [...seeds] })
  const data = DistributedData.start(system)
  await cluster.whenUp(patient)
  const upAt = performance.now()
  await data.whenComplete(patient)
  seeds.push(cluster.self.address)
  return { data, catchUpMs: performance.now() - upAt }
}

const members = [await join(), await join(), await join()].map(({ data }) => data)
for (let i = 0; i < keys; i++) {
  void members[i % 3].update(GCounterKey.create(`views-${i}`), (views) => views.increment(i + 1))
  if (i % 1_000 === 0) await sleep(1)
}
do await sleep(500)
while (members.some((data) => data.digest() !== members[0].digest()))
// Comparisons that began during the writes must end first.
await sleep(keys / 20)
globalThis.gc()
const before = process.cpuUsage()
const { data, catchUpMs } = await join()
const { user, system } = process.cpuUsage(before)
for (let i = 0; i < keys; i++) equal(data.read(GCounterKey.create(`views-${i}`))?.value, i + 1)
console.log(
  JSON.stringify({ value: (user + system) / 1_000, also: { 'ms from Up to complete': catchUpMs } }),
)
process.exit(0)
