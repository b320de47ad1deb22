import { gzipSync } from 'node:zlib'
import { type Client, defineApp, entity, refOf, request } from 'troupe'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'
import { CatalogActor } from '../../apps/ad-server/src/actors/catalog-actor.ts'
import app from '../../apps/ad-server/src/app.ts'
import { validated } from '../../apps/ad-server/src/catalog/changes.ts'
import { realTime } from '../../apps/ad-server/src/scenario-clock.ts'
import { campaignOf, scenarioOf } from './ad-server-cluster.ts'

const fileOf = (...ids: string[]) => validated(scenarioOf(...ids.map((id) => campaignOf(id))))
const gzipped = (...ids: string[]) => new Uint8Array(gzipSync(JSON.stringify(fileOf(...ids))))

/** As on release 0.2.0, it has no query to watch, and is read through `update`. */
const catalog = entity('catalog', {
  state: { revision: 1, catalog: gzipped('tea', 'banned'), takedowns: [] },
  methods: {
    update: ({ state }, _takedowns: unknown) => state,
    addNew({ state }) {
      Object.assign(state, { revision: 2, catalog: gzipped('tea', 'banned', 'new') })
    },
  },
})

it('ad server nodes follow takedowns and catalog changes when the catalog entity emulates release 0.2.0', async () => {
  const mixed = defineApp({ ...app, entities: { ...app.entities, catalog } } as never) as typeof app
  await using t = await testApp(mixed, {
    strict: 'warnings',
    deps: { settings: { origin: realTime } },
  })
  const nodes = t.nodes.map(({ deps }) => deps.ads)
  for (const { sync } of nodes) await t.run(sync.open(fileOf('tea', 'banned'), true))

  const removal = { type: 'Delete', target: { kind: 'campaign', id: 'banned' } } as const
  expect(await request(refOf(t.nodes[0], CatalogActor), removal)).toBe('Confirmed')
  await (t.client as unknown as Client<{ catalog: typeof catalog }>).catalog('main').addNew()
  // The node that makes a change has the new revision first, and announces it.
  await t.run(t.nodes[0].deps.ads.sync.refresh())
  await t.clock.advance('3s')

  expect(nodes.map((node) => [...node.catalog.campaignIds].join())).toEqual(
    Array(3).fill('adv|tea,adv|new'),
  )
})
