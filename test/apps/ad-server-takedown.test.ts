import { LWWMapKey } from '@troupe/replicator'
import type { SimulatedNode } from '@troupe/testkit/cluster'
import { expect, it, vi } from 'vitest'
import { CampaignDirectory } from '../../apps/ad-server/src/actors/campaign/campaign-directory.ts'
import { CampaignReplica } from '../../apps/ad-server/src/actors/campaign/campaign-replica.ts'
import { Takedowns } from '../../apps/ad-server/src/catalog/takedowns.ts'
import { dataOf, replicatedCluster } from '../replicator/fixture.ts'
import { recordOf, SHOES } from './ad-server-cluster.ts'

const REMOVAL = { op: 'remove', kind: 'campaign', id: 'shoes' } as const

interface Campaigns {
  readonly directory: CampaignDirectory
  readonly replica: CampaignReplica
}

/** The campaigns as the running process of `node` knows them. */
function campaignsOf(node: SimulatedNode): Campaigns {
  const directory = new CampaignDirectory()
  const replica = new CampaignReplica(dataOf(node), directory)
  replica.follow()
  return { directory, replica }
}

it("a pause from a campaign's new node overrides a concurrent record from the previous node, whose clock was ahead", async () => {
  await using cluster = await replicatedCluster()
  const [a, b, c] = cluster.nodes
  a.jumpWall(5_000)
  c.jumpWall(-5_000)
  const [first, other, second] = [a, b, c].map(campaignsOf) as [Campaigns, Campaigns, Campaigns]
  cluster.network.partition([c], [a, b])
  first.replica.publish(recordOf({ owner: 1, revision: 9 }))
  await cluster.clock.advance('1s')
  a.crash()
  cluster.network.heal()

  const takedown = recordOf({ status: 'Paused', epoch: 2, owner: 2, revision: 3 })
  second.replica.publish(takedown)
  await cluster.clock.advance('3s')

  expect([other, second].map(({ directory }) => directory.recordOf(SHOES))).toEqual([
    takedown,
    takedown,
  ])
  await a.start()
  await cluster.form()
  const again = campaignsOf(a)
  await cluster.run(dataOf(a).whenComplete({ timeoutMs: 10_000 }))
  await cluster.clock.advance('3s')
  expect(again.directory.recordOf(SHOES)).toEqual(takedown)
})

it("CampaignReplica.forgetOutdated retains only the record from the campaign's most recent host node", async () => {
  await using cluster = await replicatedCluster()
  const { replica } = campaignsOf(cluster.nodes[0])
  for (const owner of [1, 2, 3]) replica.publish(recordOf({ owner }))
  await cluster.clock.advance('1s')

  replica.forgetOutdated(() => false)

  const [key = ''] = dataOf(cluster.nodes[0]).keys()
  const records = dataOf(cluster.nodes[0]).read(LWWMapKey.create(key))
  expect([...(records?.keys() ?? [])]).toEqual([`${SHOES}|3`])
})

it('a takedown stays pending, and is retried, if the replicator refuses its first writes', async () => {
  await using cluster = await replicatedCluster()
  const [a, b] = cluster.nodes
  const [takedowns, other] = [a, b].map((node) => new Takedowns(node.system, dataOf(node))) as [
    Takedowns,
    Takedowns,
  ]
  const refusal = new Error('too many keys')
  vi.spyOn(dataOf(a), 'update').mockRejectedValueOnce(refusal).mockRejectedValueOnce(refusal)

  await cluster.run(takedowns.add(REMOVAL))
  await cluster.run(other.readConfirmed())

  expect([...other.pending.values()]).toEqual([REMOVAL])
})

it('Takedowns.readConfirmed resolves with the local takedowns if no majority replies', async () => {
  await using cluster = await replicatedCluster()
  const [a, b, c] = cluster.nodes
  const [takedowns, other] = [a, c].map((node) => new Takedowns(node.system, dataOf(node))) as [
    Takedowns,
    Takedowns,
  ]
  await cluster.run(takedowns.add(REMOVAL))
  await cluster.clock.advance('1s')
  cluster.network.partition([c], [a, b])

  await cluster.run(other.readConfirmed())

  expect(other.pending.size).toBe(1)
})
