import { Behaviors } from '@troupe/actor'
import { ClusterSharding, EntityType } from '@troupe/sharding'
import { CapturedLogs } from '@troupe/testkit'
import { TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { ShardedCluster, type ShardedClusterOptions } from './sharded-cluster.ts'

/** What the regions of all nodes have logged of a coordinator that does not answer, each phrase once. */
class Complaints {
  readonly #logs = new CapturedLogs()
  readonly logger = (): CapturedLogs['logger'] => this.#logs.logger

  clear(): void {
    this.#logs.clear()
  }

  get phrases(): readonly string[] {
    const warnings = this.#logs.records.filter(({ fields }) => 'coordinator' in fields)
    return [...new Set(warnings.map(({ phrase }) => phrase))]
  }
}

describe('a region that has no coordinator', { timeout: 30_000 }, () => {
  it('logs no coordinator warning while its node has not joined the cluster', async () => {
    const complaints = new Complaints()
    await using sharded = await start(complaints, {}, ['a', 'b'])
    sharded.cluster.network.partition(['a', 'b'], ['c'])
    await sharded.node('c').start()
    await sharded.cluster.clock.advance('60s')
    expect(sharded.on('c').state.isRegistered).toBe(false)

    expect(complaints.phrases).toEqual([])
  })

  it('logs that the coordinator cannot read its state from a majority when a disk is unreadable', async () => {
    const complaints = new Complaints()
    await using sharded = await start(complaints, { rememberEntities: true })
    const { nodes, clock } = sharded.cluster
    for (const node of nodes) node.crash()
    sharded.node('a').troubleDisk({ type: 'Failing', chance: 1 })
    complaints.clear()
    await Promise.all(nodes.map((node) => node.start()))
    await clock.advance('60s')

    expect(complaints.phrases).toEqual([
      'shard coordinator cannot read its state from a majority; messages are buffered. Check that most nodes are reachable and have started DistributedData or an entity type',
    ])
    const health = (name: string) => sharded.on(name).health({ timeoutMs: 900 })
    const [onA, onB] = await sharded.cluster.run(Promise.all([health('a'), health('b')]))
    expect(onA).toMatchObject({ isHealthy: false, reason: expect.stringContaining('EIO') })
    expect(onB).toMatchObject({ isHealthy: false, reason: expect.stringContaining('majority') })
  })

  it('logs that no member has the role needed to run the coordinator', async () => {
    const complaints = new Complaints()
    await using sharded = await start(complaints, { role: 'host' })
    await sharded.cluster.clock.advance('30s')

    expect(complaints.phrases).toEqual(['no member has the role that coordinates the entity type'])
  })

  it('logs that the coordinator is not responding when no node with the required role has started the entity type', async () => {
    const complaints = new Complaints()
    const type = EntityType.create('desk', () => Behaviors.empty)
    await using cluster = new TestCluster({
      nodes: 2,
      settings: ({ name }) => ({ roles: name === 'a' ? ['host'] : [] }),
      logger: complaints.logger,
      start: ({ name, system }) => {
        if (name === 'b') ClusterSharding.get(system).start(type, { role: 'host' })
      },
    })
    await cluster.form()
    await cluster.clock.advance('30s')

    expect(complaints.phrases).toEqual([
      'shard coordinator not responding; messages are buffered. Check that a reachable node with the coordinating role has started the entity type',
    ])
  })
})

function start(
  { logger }: Complaints,
  options: ShardedClusterOptions,
  only?: readonly string[],
): Promise<ShardedCluster> {
  return ShardedCluster.start({ ...options, logger }, only)
}
