import { type ActorRef, Behaviors } from '@troupe/actor'
import { DurableState, Effect, memoryStore, Persistence } from '@troupe/persistence'
import { DistributedData, GCounterKey } from '@troupe/replicator'
import { ClusterSharding, EntityType } from '@troupe/sharding'
import { CapturedLogs } from '@troupe/testkit'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it, onTestFinished } from 'vitest'

const HOUR = 3_600_000
const WEEK = 168 * HOUR

const Counter = EntityType.create<{ replyTo: ActorRef<number> }>('counter', ({ id, epoch }) =>
  DurableState.behavior<{ replyTo: ActorRef<number> }, number>({
    id: `counter|${id}`,
    epoch,
    empty: 0,
    onCommand: (count, { replyTo }) => Effect.persist(count + 1, (now) => replyTo.tell(now)),
  }),
)

async function started() {
  const store = memoryStore()
  const logs = new CapturedLogs()
  const cluster = await TestCluster.start({
    logger: () => logs.logger,
    start: ({ system }) => {
      Persistence.start(system, { store })
      DistributedData.get(system)
      ClusterSharding.get(system).start(Counter)
    },
  })
  onTestFinished(() => cluster.stop())
  const countAll = async ({ system }: SimulatedNode) => {
    const asks = Array.from({ length: 12 }, (_, i) =>
      ClusterSharding.get(system)
        .entityRef(Counter, `c${i}`)
        .ask<number>((replyTo) => ({ replyTo }), { timeoutMs: 10_000 }),
    )
    return [...new Set(await cluster.run(Promise.all(asks)))]
  }
  expect(await countAll(cluster.nodes[0])).toEqual([1])
  const warnings = () => logs.records.filter(({ level }) => level === 'warn' || level === 'error')
  return { cluster, countAll, warnings }
}

describe('TestCluster.fastForward', () => {
  it.each([1, 2_016])(
    'skips an idle week with few simulation steps, no warnings and no lost state (number of calls: %i)',
    async (calls) => {
      const { cluster, countAll, warnings } = await started()
      const [a, b] = cluster.nodes
      const { clock } = b.system.platform
      const before = {
        wall: clock.wallMs(),
        monotonic: clock.monotonicMs(),
        steps: cluster.world.steps,
      }
      const key = GCounterKey.create('visits')
      await cluster.run(DistributedData.get(a.system).update(key, (count) => count.increment()))
      for (let i = 0; i < calls; i++) await cluster.fastForward(WEEK / calls)
      expect(clock.wallMs() - before.wall).toBe(WEEK)
      expect(clock.monotonicMs() - before.monotonic).toBeCloseTo(WEEK, 2)
      expect(cluster.world.steps - before.steps).toBeLessThan(40_000 + calls * 100)
      expect(DistributedData.get(b.system).read(key)?.value).toBe(1)
      expect(b.system.printTree()).not.toMatch(/\bc\d+\b/)
      expect(await countAll(b)).toEqual([2])
      await cluster.clock.advance('1m')
      expect(cluster.isFormed()).toBe(true)
      expect(warnings()).toEqual([])
    },
  )

  it('fires the timers of actors and entities on time', async () => {
    const { cluster } = await started()
    const fired: string[] = []
    const alarm = Behaviors.setup<string>(({ timers, system: { platform } }) => {
      const startMs = platform.clock.wallMs()
      timers.startSingleTimer('retry', 'once', 30 * HOUR)
      timers.startTimerAtFixedRate('tick', 'daily', 24 * HOUR)
      return Behaviors.receive((name) => {
        fired.push(`${name} ${(platform.clock.wallMs() - startMs) / HOUR}`)
        return Behaviors.same
      })
    })
    const Alarm = EntityType.create('alarm', () => alarm)
    await cluster.onStart(({ system }) =>
      ClusterSharding.get(system).start(Alarm, { rememberEntities: true }),
    )
    const { system } = cluster.nodes[0]
    system.systemActorOf(alarm, 'alarm')
    const entity = ClusterSharding.get(system).entityRef(Alarm, 'one')
    await cluster.run(entity.start({ timeoutMs: 10_000 }))
    await cluster.fastForward('2.5d')
    expect(fired).toEqual(['daily 24', 'once 30', 'daily 48'].flatMap((each) => [each, each]))
  })

  it.each(['crash', 'partition', 'restart'])(
    'lets the cluster recover from a fault that occurs just before fastForward is called: %s',
    async (fault) => {
      const { cluster, countAll } = await started()
      const [a, b, c] = cluster.nodes
      await cluster.fastForward('1d')
      if (fault === 'crash') a.crash()
      else if (fault === 'partition') cluster.network.partition([a], [b, c])
      else await a.restart()
      await cluster.fastForward('10m')
      expect(cluster.isFormed(fault === 'restart' ? undefined : ['b', 'c'])).toBe(true)
      expect(a.isRunning).toBe(fault === 'restart')
      expect(await countAll(b)).toEqual([2])
      await cluster.fastForward('7d')
      expect(await countAll(c)).toEqual([3])
    },
  )
})
