import { ActorSystem, Behaviors } from '@troupe/actor'
import { Cluster, localClusterSettings } from '@troupe/cluster'
import { DistributedData, LWWMapKey } from '@troupe/replicator'
import { lmdbStore } from '@troupe/replicator/lmdb'
import { CapturedLogs } from '@troupe/testkit'

export const Kept = LWWMapKey.create<string, number | string>('kept')

/** A cluster of one in this process, whose key `kept` outlives it in the file at `path`. */
export async function startDurableNode(path: string) {
  const system = ActorSystem.create(Behaviors.empty, 'test', { logger: new CapturedLogs().logger })
  await Cluster.start(system, { ...localClusterSettings(), port: 0 })
  const data = DistributedData.start(system, {
    durable: { keys: ['kept'], store: lmdbStore({ path }) },
  })
  await data.get(Kept)
  return { system, data }
}
