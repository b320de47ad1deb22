import { describe, expect, it, vi } from 'vitest'
import { Arbitration } from '../../packages/cluster/src/arbiter/arbitration.ts'
import { JoinGate } from '../../packages/cluster/src/membership/join-gate.ts'
import { SharedStore } from '../../packages/cluster/src/arbiter/shared-store.ts'
import { arbitrated, type Database } from './arbiter.ts'
import { seedList } from './seeds.ts'

type Run = Awaited<ReturnType<typeof arbitrated>>

/** The last one has failed before. */
const SEEDS = [...new Set([...seedList(2), 270040001])]
const names = (nodes: readonly { name: string }[]) => nodes.map(({ name }) => name)

/** Starts the last two of five nodes on a copy, and checks that the live three are not affected. */
async function startOnCopy(run: Run) {
  const { cluster, clock, database, elsewhere, byAge } = run
  const copy: Database = { record: database.record, canCommit: true, latest: new Map() }
  const [owners, roster] = [await run.owners(), database.record?.value]
  const others = cluster.nodes.slice(3)
  for (const node of others) {
    elsewhere.set(node, copy)
    node.supervise()
    await node.start()
    await clock.advance(cluster.random('copy').below(3_000))
  }
  await clock.until(() => cluster.isFormed(names(others)), '30s')
  await run.owners(others[0])
  await clock.advance('5s')
  expect(cluster.isFormed(names(byAge))).toBe(true)
  expect(await run.owners(byAge[0])).toEqual(owners)
  expect(database.record?.value).toBe(roster)
}

describe.each(SEEDS)(
  'a cluster whose arbiter store is copied, restored, failed over or slow, seed %i',
  (seed) => {
    it('nodes on a copy of the store form a separate cluster, even if the original members admit any node', async () => {
      using _ = vi.spyOn(JoinGate.prototype, 'check').mockReturnValue('Admit')
      using run = await arbitrated(5, seed, 3)
      await startOnCopy(run)
    })

    it('members refuse a node on a copy of the store that does not detect the copy itself', async () => {
      using run = await arbitrated(5, seed, 3)
      // Nodes that appear after the first read count as proven.
      const propose = Reflect.get(Arbitration.prototype, 'proposeRoster')
      const primed = new WeakSet<Arbitration>()
      using _ = vi.spyOn(Arbitration.prototype, 'proposeRoster').mockImplementation(function (
        this: Arbitration,
        read,
        round,
        now,
      ) {
        if (this.ownEntry === undefined && !primed.has(this))
          propose.call(this, { ...read, nodes: [] }, round, now)
        primed.add(this)
        return propose.call(this, read, round, now)
      })
      await startOnCopy(run)
      const refusals = run.byAge.map(({ cluster }) => cluster.metrics.dropped.get('StoreNotShared'))
      expect(refusals.some(Boolean)).toBe(true)
    })

    it.each(['an older roster', 'no roster'])(
      'all nodes begin to shut down within a second, and write nothing, after the store is restored from a backup with %s',
      async (what) => {
        using run = await arbitrated(3, seed)
        const backup = what === 'no roster' ? undefined : run.database.record
        await run.clock.advance('3s')
        const systems = run.byAge.map(({ system }) => system)
        run.database.record = backup
        await run.clock.advance('1s')
        for (const { coordinatedShutdown } of systems)
          expect(coordinatedShutdown.reason).toMatch(/^the store has gone back in time/)
        await run.clock.until(() => run.byAge.every(({ isRunning }) => !isRunning))
        expect(run.database.record).toBe(backup)
        for (const node of run.byAge) await node.start()
        await run.formed()
        await run.owners()
      },
    )

    it('all members shut down when one member reports that the store has reverted to older data', async () => {
      using run = await arbitrated(3, seed)
      const systems = run.byAge.map(({ system }) => system)
      SharedStore.get(systems[seed % 3]!).onRollback('a revision')
      await run.clock.advance(100)
      for (const { coordinatedShutdown } of systems)
        expect(coordinatedShutdown.reason).toContain('(a revision)')
    })

    it('nodes whose database can no longer commit are fenced when another node takes over on a copy of that database', async () => {
      using run = await arbitrated(3, seed, 2)
      const successor = run.cluster.nodes[2]!
      run.elsewhere.set(successor, { ...run.database })
      run.database.canCommit = false
      run.cluster.network.isolate(successor, run.byAge)
      await successor.start()
      await run.owners(successor)
      await run.clock.advance('20s')
      expect(run.byAge.map(({ cluster }) => cluster.isFenced)).toEqual([true, true])
    })

    it('a failover to a synchronous standby stops no node and restarts no entity', async () => {
      using run = await arbitrated(3, seed)
      const before = await run.owners()
      const standby = { ...run.database }
      run.database.canCommit = false
      await run.clock.advance('20s')
      for (const node of run.byAge) {
        run.elsewhere.set(node, standby)
        await run.clock.advance('1s')
      }
      expect(await run.owners()).toEqual(before)
      expect(run.cluster.isFormed()).toBe(true)
    })

    it('a node lease of only 2 s does not expire with a store latency of 200 ms', async () => {
      using run = await arbitrated(5, seed, 5, 2_000)
      Object.assign(run.store, { latencyMs: 90, delayMs: 20 })
      for (let step = 0; step < 600; step++) {
        await run.clock.advance(50)
        expect(names(run.byAge.filter(({ cluster }) => cluster.isFenced))).toEqual([])
      }
    })

    it('a node can join and no node is evicted while store calls take up to 1.4 s', async () => {
      using run = await arbitrated(3, seed, 2)
      run.store.delayMs = 700
      await run.cluster.nodes[2]!.start()
      await run.clock.until(() => run.cluster.isFormed(), '30s')
      await run.clock.advance('15s') // Shards move to the new node.
      const before = await run.owners()
      await run.clock.advance('30s')
      expect(await run.owners()).toEqual(before)
      expect(run.cluster.isFormed()).toBe(true)
    })
  },
)
