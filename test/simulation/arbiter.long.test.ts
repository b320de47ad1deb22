import { Behaviors } from '@troupe/actor'
import type { ClusterEvent } from '@troupe/cluster'
import { DistributedData, GCounterKey, writeAll } from '@troupe/replicator'
import { pino } from 'pino'
import { describe, expect, it, vi } from 'vitest'
import { Arbitration } from '../../packages/cluster/src/arbiter/arbitration.ts'
import { arbiterUnderFaults, arbitrated } from './arbiter.ts'
import { IS_SHORT_RUN, seedList } from './seeds.ts'

const names = (nodes: readonly { name: string }[]) => nodes.map(({ name }) => name).sort()

describe.each(seedList(IS_SHORT_RUN ? 1 : 2))(
  'a cluster whose membership is arbitrated by the store, seed %i',
  (seed) => {
    it.each([
      [2, [0]],
      [2, [1]],
      [3, [0]],
      [3, [2]],
      [3, [0, 1]],
      [3, [1, 2]],
      [5, [0, 1, 3]],
    ])(
      'serves requests again within 8 s after a crash (%i nodes; crashed nodes, by age with 0 as the oldest: %j)',
      async (count, victims) => {
        using run = await arbitrated(count, seed)
        const crashedAt = run.clock.now
        for (const age of victims) run.byAge[age]!.crash()
        await run.owners()
        expect(run.clock.now - crashedAt).toBeLessThan(8_000)
        expect(run.alive()).toHaveLength(count - victims.length)
      },
    )

    it('new nodes at new addresses replace a fully crashed cluster, and inherit its node slots', async () => {
      using run = await arbitrated(6, seed, 3)
      const slots = () =>
        Promise.all(run.alive().map(({ cluster }) => cluster.slot({ timeoutMs: 1 })))
      const before = new Set(await slots())
      for (const node of run.byAge) node.crash()
      await Promise.all(run.cluster.nodes.slice(3).map((node) => node.start()))
      await run.formed()
      await run.owners()
      expect(new Set(await slots())).toEqual(before)
    })

    it('after all nodes have stopped gracefully, a starting node is Up at once and takes the node slot that was vacated last', async () => {
      using run = await arbitrated(2, seed)
      const [first, last] = [run.byAge[0]!, run.byAge[1]!]
      const slot = await last.cluster.slot({ timeoutMs: 1 })
      await first.stop()
      await last.stop()
      await first.start()
      await run.cluster.run(first.cluster.whenUp({ timeoutMs: 100 }))
      expect(await first.cluster.slot({ timeoutMs: 1 })).toBe(slot)
    })

    it('a rolling restart of four nodes downs no member', async () => {
      using run = await arbitrated(4, seed)
      const events = new Set<string>()
      const recorder = Behaviors.receive<ClusterEvent>(({ type }) => {
        events.add(type)
        return Behaviors.same
      })
      for (const node of run.byAge) {
        for (const { cluster, system } of run.alive())
          cluster.subscribe(system.systemActorOf(recorder, `stop-of-${node.name}`))
        await node.stop()
        await run.formed()
        await node.start()
        await run.formed()
      }
      expect(events).toContain('MemberRemoved')
      expect(events).not.toContain('MemberDowned')
    })

    it('a rolling restart of nine nodes logs no member failure, but a crash logs "member downed"', async () => {
      const warnings: string[] = []
      const logger = pino(
        { level: 'warn', timestamp: false },
        { write: (line) => warnings.push(JSON.parse(line).msg) },
      )
      using run = await arbitrated(9, seed, 9, undefined, logger)
      const failures = () => warnings.filter((text) => text.startsWith('member '))
      for (const node of run.byAge) {
        await node.stop()
        await run.formed()
        await node.start()
        await run.formed()
      }
      expect(failures()).toEqual([])

      run.byAge[0]!.crash()
      await run.formed()
      expect(failures()).toContain('member downed')
    })

    it('a 3 s process pause or partition of any one node moves no entity', async () => {
      using run = await arbitrated(3, seed)
      const before = await run.owners()
      for (const node of run.byAge) {
        const others = run.byAge.filter((each) => each !== node)
        for (const fault of [() => node.pause(), () => run.cluster.network.isolate(node, others)]) {
          const undo = fault()
          await run.clock.advance('3s')
          undo()
          await run.clock.advance(5_100)
        }
      }
      const { writes } = run.store
      await run.clock.advance('10s')
      expect(await run.owners()).toEqual(before)
      expect(run.cluster.isFormed()).toBe(true)
      expect(run.store.writes - writes).toBeLessThanOrEqual(21)
    })

    it.each(['both ways', 'one way'])(
      'a broken link between two nodes evicts one of them once, and the restarted node is not evicted again (broken %s)',
      async (how) => {
        using run = await arbitrated(4, seed)
        const { network } = run.cluster
        const [a, b] = [run.byAge[0]!, run.byAge[2]!]
        for (const node of run.byAge) node.supervise()
        if (how === 'one way') network.cutOneWay(a, b)
        else network.partition([a], [b])
        await run.clock.advance('60s')
        await run.owners(a)
        expect(run.byAge.map(({ incarnation }) => incarnation)).toEqual([1, 1, 2, 1])
        network.heal()
        await run.formed()
      },
    )

    it('only the larger side of a partition survives', async () => {
      using run = await arbitrated(5, seed)
      run.cluster.network.partition(run.byAge.slice(0, 2), run.byAge.slice(2))
      const cutAt = run.clock.now
      await run.owners(run.byAge[4])
      expect(run.clock.now - cutAt).toBeLessThan(15_000)
      await run.clock.advance('20s')
      expect(names(run.alive())).toEqual(names(run.byAge.slice(2)))
    })

    it.each(['loses the store', 'is downed manually'])(
      'the remaining nodes take over the entities of a node that stops because it %s',
      async (how) => {
        using run = await arbitrated(3, seed)
        if (how === 'loses the store') run.store.cut.add(run.byAge[0]!)
        else run.byAge[1]!.cluster.down(run.byAge[0]!.address)
        await run.clock.advance('35s')
        expect(names(run.alive())).toEqual(names(run.byAge.slice(1)))
        await run.owners()
      },
    )

    it('a three-minute store outage downs no node, restarts no entity and leaves replicated data working', async () => {
      using run = await arbitrated(3, seed)
      const before = await run.owners()
      for (const node of run.byAge) run.store.cut.add(node)
      await run.clock.advance('3m')
      const key = GCounterKey.create('views')
      const [a, b] = run.byAge.map(({ system }) => DistributedData.get(system))
      const consistency = writeAll({ timeoutMs: 1_000 })
      await run.cluster.run(a!.update(key, (views) => views.increment(5), { consistency }))
      expect(await run.cluster.run(b!.get(key))).toMatchObject({ value: { value: 5 } })
      for (const node of run.byAge) {
        run.store.cut.delete(node)
        await run.clock.advance('4s')
      }
      expect(await run.owners()).toEqual(before)
      expect(run.cluster.isFormed()).toBe(true)
    })
  },
)

async function isolateTheOldest() {
  using run = await arbitrated(3, 1)
  run.store.cut.add(run.byAge[0]!)
  run.cluster.network.isolate(run.byAge[0]!, run.byAge.slice(1))
  await run.owners(run.byAge[1])
  await run.clock.advance('5s')
}

it('an isolated node stops its entities before another node starts them, unless its node lease is artificially extended by 3 s', async () => {
  await isolateTheOldest()
  const original = Object.getOwnPropertyDescriptor(Arbitration.prototype, 'leaseUntil')!
  using _ = vi.spyOn(Arbitration.prototype, 'leaseUntil', 'get').mockImplementation(function (
    this: Arbitration,
  ) {
    return original.get!.call(this) + 3_000
  })
  await expect(isolateTheOldest()).rejects.toMatchObject({
    actual: expect.arrayContaining([expect.stringContaining('two owners')]),
  })
})

it.each(seedList(8))(
  'no entity or singleton has two owners under random faults, seed %i',
  async (seed) => {
    expect((await arbiterUnderFaults(seed)).faults).toBeGreaterThan(0)
  },
)
