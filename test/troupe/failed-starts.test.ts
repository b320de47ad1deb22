import { defineApp } from 'troupe'
import { Behaviors } from 'troupe/actor'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'

type Bid = { type: 'Bid' }

it("testApp's `errors` list gets exactly one entry for each tell to a sharded actor that throws in setup", async () => {
  const mailer = EntityType.create<Bid>('mailer', () =>
    Behaviors.setup(() => {
      throw new Error('SMTP_URL is not set')
    }),
  )
  const shop = defineApp({ name: 'shop', entities: { mailer } })
  await using t = await testApp(shop, { nodes: 1, strict: 'all' })

  for (const pause of ['100ms', '5s', '5s'] as const) {
    t.client.mailer('1').tell({ type: 'Bid' })
    await t.clock.until(() => t.errors.length > 0)
    expect(t.errors.splice(0)).toMatchObject([{ message: 'SMTP_URL is not set' }])
    await t.clock.advance(pause)
    expect(t.errors).toEqual([])
  }
})
