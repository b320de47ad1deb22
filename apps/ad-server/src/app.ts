import { defineApp, depsOf, entity, type NodeContext } from 'troupe'
import { catalogEntity } from './admin/catalog/catalog-entity.ts'
import { CatalogSync } from './admin/catalog/catalog-sync.ts'
import { httpService, newSecret } from './http-service.ts'
import { type AdDeps, AdNode, auctioneerType, campaignType } from './ad-node.ts'
import { reportEntity } from './admin/report/report-entity.ts'
import { readSettings } from './settings-file.ts'

/** The first proposal is kept, so all nodes agree on a secret, and it survives restarts. */
const secret = entity('secret', {
  state: '',
  methods: { agree: (self, proposal: string) => (self.state ||= proposal) },
})

export default defineApp({
  name: 'ads',
  entities: {
    // Entities with methods: each call is a stored transaction.
    catalog: catalogEntity,
    report: reportEntity,
    secret,
    // Entities with behaviors: they run timers, and restart on another node without being called.
    campaign: { type: campaignType, rememberEntities: true },
    auctioneer: { type: auctioneerType, rememberEntities: true },
  },
  // The ServeIndex is not durable: auctions rebuild it.
  durableKeys: ['shard-*', 'takedowns', 'lease-spend-durable'],
  deps: {
    settings: readSettings,
    ads: ({ system, name }: NodeContext) =>
      new AdNode(system, name, depsOf<AdDeps>(system).settings),
  },

  setup({ client, deps: { ads } }) {
    ads.reports = client.report
    ads.sync = new CatalogSync(ads, client.catalog)
  },

  async http({ system, client, deps: { settings, ads: node } }) {
    await node.sync.open(settings.catalog, settings.isSimulated !== true)
    const signingSecret = await client.secret('signing').agree(newSecret())
    const adminToken = settings.adminToken ?? (await client.secret('admin').agree(newSecret()))
    if (settings.adminToken === undefined)
      system.log.warn(
        { adminToken },
        'using a generated admin token; set --admin-token to choose one',
      )
    return httpService(node, signingSecret, adminToken)
  },
})
