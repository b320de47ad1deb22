import { DistributedData, grantOnDemand } from '@troupe/replicator'
import { MemoryStore } from '@troupe/testkit/spi'
import type { SimulatedNode } from '@troupe/testkit/cluster'
import type { Simulation, SimulationOptions } from '@troupe/testkit/simulation'
import { expect } from 'vitest'
import { CART_EXPIRY_MS, LivesModel } from './replicator-deploys-lives.ts'
import { dataOf, EXPIRY_MS, ShopModel, Stock } from './replicator-deploys-model.ts'
import { arbiter } from './seeds.ts'

export const DEPLOYS: SimulationOptions = {
  nodes: 6,
  arbiter,
  virtualTimeMax: '60m',
}

/** Three of six machines run. With an even seed, all keys are durable, and machines return with their disks. */
export async function replaceProcesses(world: Simulation): Promise<void> {
  const { cluster, clock, nodes, network } = world
  const random = world.random('operations')
  const isDurable = world.seed % 2 === 0
  const lives = new LivesModel(cluster)
  const model = new ShopModel(cluster, lives)
  const processes: string[] = []
  let hasExpiry = true
  let calmSince = 0

  const pick = <T>(items: readonly T[]): T => items[random.below(items.length)] as T
  const running = () => nodes.filter(({ isRunning }) => isRunning)
  const spare = () => nodes.filter(({ isRunning }) => !isRunning)
  const isFormed = () =>
    cluster.isFormed(running().map(({ name }) => name)) &&
    running().every((node) => dataOf(node).isComplete)
  const formed = () => clock.until(isFormed, '3m')
  const start = async (...joiners: SimulatedNode[]) => {
    await Promise.all(joiners.map((node) => node.start()))
    await formed()
  }
  /** The first machine founds the cluster. The arbiter of an app would give the newest copy to whichever does. */
  const found = async (...joiners: SimulatedNode[]) => {
    if (arbiter(world.seed)) await start(nodes[0])
    await start(...[nodes[0], ...joiners].filter(({ isRunning }) => !isRunning))
  }
  const stop = async (...leavers: SimulatedNode[]) => {
    for (const node of leavers) model.browse(node)
    await Promise.all(leavers.map((node) => node.stop()))
    await formed()
  }
  const deploy = async () => {
    for (const old of running()) {
      await start(pick(spare()))
      await stop(old)
      await model.work()
    }
  }
  const graceful = {
    deploy,
    async restartInTurn() {
      for (const node of running()) {
        await stop(node)
        await clock.advance(random.below(15_000))
        await start(node)
      }
    },
    async switchFleet() {
      const old = running()
      await start(...spare())
      await stop(...old)
    },
    async scaleDown() {
      await stop(...running().slice(1))
      await model.work()
      await clock.advance(random.below(EXPIRY_MS))
      await start(...spare().slice(-2))
    },
  }
  const operations: Record<string, () => Promise<void>> = {
    ...graceful,
    async rollBackRelease() {
      const canaries = spare().slice(1)
      const old = running().slice(1)
      await start(...canaries)
      await stop(...old)
      await model.work()
      await clock.advance(random.below(EXPIRY_MS))
      await start(...old)
      await stop(...canaries)
    },
    async rollBackSettings() {
      hasExpiry = false
      await graceful.switchFleet()
      await clock.advance(random.below(EXPIRY_MS))
      hasExpiry = true
      await deploy()
    },
    async crash() {
      const node = pick(running())
      model.browse(node)
      node.crash()
      await start(pick(spare()))
    },
    async partition() {
      const node = pick(running())
      network.isolate(node, nodes)
      model.browse(node)
      await clock.advance(pick([3_000, 12_000, 60_000]))
      network.heal()
      // On the arbiter, a healed link is silent until its next retransmission.
      await clock.advance('5s')
      await formed()
      if (!node.isRunning) await start(node)
    },
    async restartAll() {
      if (!isDurable) return
      // Only the first seed can form a cluster.
      if (!nodes[0].isRunning) await graceful.switchFleet()
      await model.work()
      const all = running()
      for (const node of all) model.browse(node)
      const lost = pick([undefined, all[2]])
      for (const node of all) node.crash({ losesDisk: node === lost })
      await clock.advance(random.below(30_000))
      await found(...nodes.slice(1))
      await stop(...nodes.slice(3))
    },
    async restartCleanly() {
      if (!isDurable) return
      if (!nodes[0].isRunning) await graceful.switchFleet()
      await model.work()
      const [all, rights] = [running(), model.rights]
      if (random.below(2) === 0) await Promise.all(all.map((node) => node.stop()))
      else for (const node of pick([all, all.toReversed()])) await node.stop()
      await clock.advance(random.below(30_000))
      await found(...nodes.slice(1))
      await clock.advance('2s')
      expect(model.rights, 'rights after a clean restart').toBeGreaterThanOrEqual(rights)
      model.checkRights()
      await stop(...nodes.slice(3))
    },
    async writeAgain() {
      const writer = pick(running())
      const stale = pick(running().filter((node) => node !== writer))
      const { counters, check } = await lives.writeTwice(dataOf(writer), () => stale.crash())
      await stale.start()
      if (random.below(3) > 0) await counters.useEarly(dataOf(stale))
      await formed()
      await clock.advance('3s')
      check()
    },
    async runCopyOfEarlierLife() {
      if (!isDurable) return
      const [stale] = nodes
      if (!stale.isRunning) await graceful.switchFleet()
      const writer = pick(running().slice(1))
      const { counters, check } = await lives.writeTwice(dataOf(writer), () => stale.crash())
      const [newer, others] = [running(), spare().slice(1)]
      for (const node of newer) node.crash()
      await found(...others)
      model.restoredBlindly(stale)
      await counters.count(dataOf(stale), dataOf(stale))
      await start(...newer)
      await clock.advance('3s')
      check()
      await stop(...others)
    },
    async runStaleCopy() {
      if (!isDurable) return
      const [stale] = nodes
      if (!stale.isRunning) await graceful.switchFleet()
      await model.work()
      stale.crash()
      await formed()
      await clock.advance(random.below(45_000))
      await model.work()
      const [newer, others] = [running(), spare().slice(1)]
      for (const node of newer) node.crash()
      await found(...others)
      model.restoredBlindly(stale)
      await clock.advance('45s')
      model.checkRights()
      await start(...newer)
      await clock.advance('1s')
      await stop(...others)
    },
    async cutHandover() {
      const node = model.richest(running())
      const cut = ({ rights }: { rights: number }) => rights === 0 && network.isolate(node, nodes)
      dataOf(node).subscribe(Stock, ({ value }) => cut(value))
      await stop(node)
      await clock.advance('50s')
      await model.work()
      network.heal()
      await start(node)
    },
  }
  /** The nodes stop in turn, restart and sell. Then the backup of the last one starts before the newer copies. */
  const restoreBackup = async () => {
    const [last] = nodes
    if (!last.isRunning) await graceful.switchFleet()
    const [others, empty] = [running().slice(1), spare()]
    for (const node of others) await stop(node)
    await last.stop()
    const backup = (await cluster.run(last.disk.read('durable-keys'))) as Uint8Array
    await found(...others, ...empty)
    await clock.advance('2s')
    await model.work()
    await stop(...empty)
    const { rights } = model
    await stop(last)
    await Promise.all(others.map((node) => node.stop()))
    await cluster.run(last.disk.replace('durable-keys', backup))
    // The first seed forms a cluster only with a majority of the machines.
    for (const { disk } of empty) await cluster.run(disk.remove('durable-keys'))
    await found(...empty)
    await clock.advance('5s')
    model.checkRights()
    await start(...others)
    await clock.until(() => model.rights >= rights, '2m')
    model.checkRights()
  }

  await Promise.all(nodes.slice(3).map((node) => node.stop()))
  await world.onStart(({ system, disk }) => {
    const data = DistributedData.start(system, {
      expireAfterMs: hasExpiry ? { 'session-*': EXPIRY_MS, 'cart-*': CART_EXPIRY_MS } : {},
      pruneAfterMs: 30_000,
      tombstoneMs: 150_000,
      ...(isDurable && { durable: { keys: ['*'], store: new MemoryStore(disk) } }),
    })
    processes.push(data.self)
    model.watch(data)
    lives.watch(data)
    grantOnDemand(data, Stock)
  })
  await formed()
  await clock.advance('80s')
  await model.open()
  await model.work()
  const plan = Array.from({ length: 6 }, () => ({
    name: pick(Object.keys(operations)),
    waitMs: random.below(pick([10_000, 60_000, 200_000])),
  }))
  for (const { name, waitMs } of world.workload('operations', plan)) {
    await operations[name]?.()
    if (!(name in graceful)) calmSince = clock.now
    await model.work()
    await clock.advance(waitMs)
    model.check()
    model.checkExpired(calmSince)
  }
  // A departed replica is not forgotten while any set has an element that it added.
  await lives.deleteWishes()
  await clock.advance('5m')
  const members = running().map((node) => dataOf(node).self)
  await model.checkAtRest(processes.filter((id) => !members.includes(id)))
  if (isDurable) await restoreBackup()
}
