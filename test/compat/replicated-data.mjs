// Real processes of this checkout and of the latest release form one cluster, through an upgrade, a rollback on
// the same stores, and a second upgrade. It takes five minutes; README.md has the command.
import { deepEqual, equal } from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'

const CURRENT = resolve(import.meta.dirname, '../..')
const patient = { timeoutMs: 60_000 }

if (process.send) await serve(...process.argv.slice(2))
else {
  const { checkoutOf, RELEASE } = await import('./releases/releases.ts')
  await drive(checkoutOf(RELEASE), CURRENT)
}

async function serve(checkout, path, ...seeds) {
  process.on('disconnect', () => process.exit())
  const load = (name) =>
    import(pathToFileURL(createRequire(`${checkout}/test/`).resolve(`troupe/${name}`)).href)
  const { ActorSystem, Behaviors } = await load('actor')
  const { Cluster } = await load('cluster')
  const { encodeState } = await load('crdt')
  const { BoundedCounterKey, DistributedData, GCounterKey, writeAll } = await load('replicator')
  const { lmdbStore } = await load('replicator/lmdb')
  const warn = (_, phrase) => console.log(`  ${checkout}: ${phrase}`)
  const logger = { trace() {}, debug() {}, info() {}, warn, error: warn, child: () => logger }
  const system = ActorSystem.create(Behaviors.empty, 'mixed', { logger })
  const cluster = await Cluster.start(system, { host: '127.0.0.1', port: 0, seeds })
  const data = DistributedData.start(system, {
    expireAfterMs: { 'session-*': 40_000 },
    pruneAfterMs: 10_000,
    tombstoneMs: 60_000,
    durable: { keys: ['views', 'stock'], store: lmdbStore({ path }) },
  })
  const [Views, Stock] = [GCounterKey.create('views'), BoundedCounterKey.create('stock')]
  const update = async (key, modify) =>
    equal(
      (await data.update(key, modify, { consistency: writeAll(patient) })).type,
      'UpdateSuccess',
    )
  const commands = {
    count: (name) => update(GCounterKey.create(name), (counter) => counter.increment()),
    restock: () => update(Stock, (stock) => stock.increment(10)),
    use: (name) => data.read(GCounterKey.create(name))?.value,
    sessions: () => [...data.keys()].filter((name) => name.startsWith('session-')),
    rights: () => data.read(Stock).rights,
    bytes: () => encodeState(data.read(Views)).length,
    free: () => update(Stock, (stock) => stock.activeReplicas().forEach((id) => data.retire(id))),
    stop: () => system.terminate(),
  }
  await data.whenComplete(patient)
  const reply = async ([name, argument]) => process.send([await commands[name](argument)])
  process.on('message', (command) => void reply(command))
  process.send([cluster.self.address])
}

async function drive(release, current) {
  const folder = mkdtempSync(`${tmpdir()}/troupe-mixed-`)
  process.on('exit', () => rmSync(folder, { recursive: true }))
  const nodes = []
  let started = 0
  const askAll = (...command) => Promise.all(nodes.map(({ ask }) => ask(...command)))
  const rights = async () => (await askAll('rights')).reduce((a, b) => a + b)

  async function add(checkout) {
    const child = fork(import.meta.filename, [
      checkout,
      `${folder}/${started++ % 4}.mdb`,
      ...nodes.map(({ address }) => address),
    ])
    const reply = async () =>
      (await once(child, 'message', { signal: AbortSignal.timeout(90_000) }))[0][0]
    const ask = (...command) => (child.send(command), reply())
    nodes.push({ child, ask, address: await reply() })
    await ask('count', 'views')
    await ask('restock')
  }
  async function replace(count, checkout) {
    for (let i = 0; i < count; i++) {
      await add(checkout)
      const { child, ask } = nodes.shift()
      await ask('stop')
      child.disconnect()
      await once(child, 'exit')
      await wait(2)
    }
  }
  async function wait(seconds) {
    for (let i = 0; i < seconds; i++) {
      equal(await nodes.at(-1).ask('use', 'session-used'), 1)
      await sleep(1_000)
    }
  }
  async function check(stage, ...sessions) {
    for (const each of await askAll('sessions'))
      deepEqual(new Set(each), new Set(['session-used', ...sessions]), stage)
    deepEqual(await askAll('use', 'views'), [started, started, started], stage)
    equal((await rights()) <= 10 * started, true, stage)
    console.log(
      `${stage}: ${await rights()} of ${10 * started} rights, a counter of ${await nodes[0].ask('bytes')} bytes`,
    )
  }

  for (let i = 0; i < 3; i++) await add(release)
  for (const name of ['session-used', 'session-idle']) await nodes[0].ask('count', name)
  await replace(1, current)
  await check('mixed', 'session-idle')
  await wait(75)
  await check('mixed, after a wait')
  await nodes[0].ask('count', 'session-fresh')
  const usedAt = performance.now()
  await replace(3, current)
  // The key may expire 40 s after its use, and the deploy has taken a part of that time.
  const secondsLeft = Math.max(0, 35 - (performance.now() - usedAt) / 1_000)
  await wait(secondsLeft)
  await check('upgraded', 'session-fresh')
  await wait(70 - secondsLeft)
  await check('upgraded, after a wait')
  equal(await rights(), 10 * started)
  await replace(3, release)
  await check('rolled back')
  await replace(3, current)
  await nodes[0].ask('free')
  await wait(60)
  await check('upgraded again')
  equal(await rights(), 10 * started)
  process.exit(0)
}
