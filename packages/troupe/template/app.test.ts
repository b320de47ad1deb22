import { expectSteady, testApp } from 'troupe/test'
import { expect, it } from 'vitest'
import app from './app.ts'

it('the app cancels an unpaid order even after a deploy and a crash of every node', async () => {
  await using shop = await testApp(app) // three nodes on virtual time
  await shop.client.order('1').place(500)
  await shop.deploy(app) // one node at a time; to test a change, pass the previous release to testApp
  await shop.restart()
  await shop.clock.advance('31m')
  expect(await shop.client.order('1').get()).toMatchObject({ status: 'cancelled' })
  await expect(shop.client.order('1').pay()).rejects.toMatchObject({ code: 'NOT_OPEN' })
})

// `npm run test:steady` runs this test. It takes snapshots of the heap, which are slow.
it.runIf(process.env['MODE'] === 'steady')(
  "the app's resource use stays steady over days of traffic, except for its stored orders",
  { timeout: 120_000 },
  async () => {
    const allow = ['stored records order', 'stored state bytes order'] // orders are never deleted
    await expectSteady(app, { allow, nodes: 1 }, async (shop, round) => {
      await shop.client.order(`${round}`).place(500)
      if (round % 2 === 0) await shop.client.order(`${round}`).pay()
    })
  },
)
