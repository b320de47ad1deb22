import type { ActorSystem } from 'troupe/actor'
import { ClusterSharding } from 'troupe/sharding'
import { AdNode, auctioneerType, campaignType } from '../../apps/ad-server/src/ad-node.ts'
import type { CatalogData } from '../../apps/ad-server/src/admin/catalog/catalog-data.ts'
import type { Settings } from '../../apps/ad-server/src/settings-file.ts'
import { depsBySystem } from '../../packages/troupe/src/api/deps.ts'

/** A node with a fixed catalog, on a system that has its cluster and persistence but runs no app. */
export function startFixedNode(
  system: ActorSystem,
  settings: Settings & { scenario: CatalogData },
) {
  for (const type of [campaignType, auctioneerType])
    ClusterSharding.get(system).start<never>(type, { rememberEntities: true })
  const ads = new AdNode(system, system.uid, settings)
  ads.report = async () => {}
  depsBySystem.set(system, { settings, ads })
  ads.load(settings.scenario)
  return ads
}
