import { Behaviors } from '@troupe/actor'
import { localClusterSettings } from '@troupe/cluster'
import { DistributedData, ReplicatorError } from '@troupe/replicator'
import { ShardedDaemonProcess } from '@troupe/sharding'
import { CapturedLogs } from '@troupe/testkit'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it, vi } from 'vitest'
import { InstanceLog } from './instance-log.ts'

/** Nodes that run the workers of one daemon process, watched from above. */
class Daemons implements AsyncDisposable {
  readonly cluster: TestCluster
  readonly log: InstanceLog
  readonly logs = new CapturedLogs()
  readonly processes = new Map<string, ShardedDaemonProcess>()
  /** Makes the worker with this index fail as soon as it starts. */
  failing: number | undefined

  constructor(count: number, shards = 100) {
    this.cluster = new TestCluster({
      nodes: 3,
      settings: localClusterSettings(),
      logger: () => this.logs.logger,
      start: (node) => this.#startOn(node, count, shards),
    })
    this.log = new InstanceLog(
      () => this.cluster.nodes,
      () => this.cluster.world.now,
    )
  }

  #startOn(node: SimulatedNode, count: number, shards: number): void {
    const process = ShardedDaemonProcess.init<never>(node.system, {
      name: 'import',
      count,
      settings: { shards, rebalanceMs: 1_000, restartAfterMs: 2_000 },
      behavior: (worker) => {
        if (worker.index === this.failing) throw new Error('told to fail')
        const instance = this.log.started(node, `${worker.index} of ${worker.count}`, worker.epoch)
        return Behaviors.receive(
          () => Behaviors.same,
          (signal) => {
            if (signal.type === 'PostStop') this.log.ended(instance)
            return Behaviors.same
          },
        )
      },
    })
    this.processes.set(node.name, process)
  }

  /** Which workers run. */
  get running(): readonly string[] {
    const ids = [...new Set(this.log.instances.map(({ id }) => id))]
    return ids.filter((id) => this.log.liveOf(id).length > 0).sort()
  }

  /** How many run on each node. */
  get perNode(): readonly number[] {
    const live = this.running.flatMap((id) => this.log.liveOf(id))
    return this.cluster.nodes
      .filter(({ isRunning }) => isRunning)
      .map(({ name }) => live.filter(({ node }) => node === name).length)
  }

  async until(workers: readonly string[]): Promise<void> {
    await this.cluster.clock.until(() => this.running.join() === workers.toSorted().join(), '30s')
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster[Symbol.asyncDispose]()
  }
}

const of = (count: number) => Array.from({ length: count }, (_, index) => `${index} of ${count}`)

/** ShardedDaemonProcessSpec */
describe('the workers of a daemon process', { timeout: 60_000 }, () => {
  it('each run once, and are spread evenly over the nodes (actor-ts #951)', async () => {
    await using daemons = new Daemons(6)
    await daemons.cluster.form()
    await daemons.until(of(6))
    await daemons.cluster.clock.advance('15s')

    expect(daemons.perNode).toEqual([2, 2, 2])
    expect(daemons.log.violations).toEqual([])
  })

  it.each([
    ['get', 'READ_FAILED'],
    ['update', 'STORE_NOT_LOADED'],
  ] as const)(
    'start without a failure of their keeper if its first %s rejects with %s',
    async (method, code) => {
      const original = DistributedData.prototype[method] as (...args: unknown[]) => never
      let rejections = 0
      using _ = vi.spyOn(DistributedData.prototype, method).mockImplementation(function (
        this: DistributedData,
        ...args: [{ name: string }, ...unknown[]]
      ) {
        if (rejections > 0 || !args[0].name.includes('|daemon|')) return original.apply(this, args)
        rejections++
        return Promise.reject(new ReplicatorError(code, 'not now'))
      })
      await using daemons = new Daemons(3)
      await daemons.cluster.form()
      await daemons.until(of(3))

      expect(rejections).toBe(1)
      expect(daemons.logs.matching({ level: 'error' })).toEqual([])
    },
  )

  it('are spread evenly over the nodes even if there are more workers than shards', async () => {
    await using daemons = new Daemons(18, 12)
    await daemons.cluster.form()
    await daemons.until(of(18))
    await daemons.cluster.clock.advance('30s')

    expect(daemons.perNode).toEqual([6, 6, 6])
  })

  it('restart on other nodes after their node crashes, and are retried after a failed start', async () => {
    await using daemons = new Daemons(6)
    await daemons.cluster.form()
    await daemons.until(of(6))
    const lost = daemons.running.find((id) => daemons.log.liveOf(id)[0]?.node === 'b')
    daemons.failing = Number(lost?.split(' ')[0])
    daemons.cluster.nodes[1].crash()
    await daemons.until(of(6).filter((worker) => worker !== lost))
    daemons.failing = undefined
    await daemons.until(of(6))

    expect(daemons.log.violations).toEqual([])
  })

  it('are replaced on rescale, and the new workers start only after all old workers have stopped', async () => {
    await using daemons = new Daemons(4)
    const { cluster, log } = daemons
    await cluster.form()
    await daemons.until(of(4))
    for (const count of [7, 2]) {
      const rescaled = daemons.processes.get('b')?.rescale(count, { timeoutMs: 1_000 })
      await cluster.run(rescaled ?? Promise.reject(new Error('not started')))
      await daemons.until(of(count))
    }

    const ends = (count: number) =>
      log.instances
        .filter(({ id }) => id.endsWith(`of ${count}`))
        .map(({ endedAt }) => endedAt ?? Infinity)
    const starts = (count: number) =>
      log.instances.filter(({ id }) => id.endsWith(`of ${count}`)).map(({ startedAt }) => startedAt)
    expect(Math.min(...starts(7))).toBeGreaterThanOrEqual(Math.max(...ends(4)))
    expect(Math.min(...starts(2))).toBeGreaterThanOrEqual(Math.max(...ends(7)))
    expect(daemons.processes.get('c')?.count).toBe(2)
  })
})
