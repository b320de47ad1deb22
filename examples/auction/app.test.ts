import { refOf } from 'troupe'
import { exploreApp, testApp } from 'troupe/test'
import { expect, it } from 'vitest'
import app from './app.ts'
import type { AuctionResult } from './auctioneer-entity.ts'
import { bucketsOf, findAds, ServeIndex } from './serve-index.ts'

// On the site "news", tea bids 5 cents and has a budget of 50. Coffee bids 3, and cocoa 2.

type Cluster = Awaited<ReturnType<typeof start>>

/** Three nodes on virtual time, after their first auctions. An actor that throws fails the test. */
async function start() {
  const t = await testApp(app)
  await t.clock.advance('15s')
  return t
}

/** The campaign that each node would serve on "news". */
const served = (t: Pick<Cluster, 'nodes'>) =>
  t.nodes.map((node) => findAds(node, 'news')[0]?.campaign)

it('puts the winners of an auction on every node', async () => {
  await using t = await start()
  const probe = t.createProbe<AuctionResult>() // an actor that collects what it receives

  t.client.auctioneer('news').tell({ type: 'RunAuction', replyTo: probe.ref })

  await probe.expectMessage({ winners: ['tea', 'coffee'], missing: [] })
  expect(served(t)).toEqual(['tea', 'tea', 'tea'])
})

it('ends an auction without a lost bid, and asks again in the next one', async () => {
  await using t = await start()
  const probe = t.createProbe<AuctionResult>()
  const auctioneer = t.client.auctioneer('news')

  const bid = t.intercept({ to: 'campaign/tea', type: 'bid' })
  auctioneer.tell({ type: 'RunAuction', replyTo: probe.ref })
  const held = await bid
  held.drop()
  await probe.expectMessage({ winners: ['coffee', 'cocoa'], missing: ['tea'] })

  auctioneer.tell({ type: 'RunAuction', replyTo: probe.ref })
  await probe.expectMessage({ winners: ['tea', 'coffee'], missing: [] })
})

it('does not bring a paused campaign back with a late Put', async () => {
  await using t = await start()
  const put = await t.intercept(
    ({ from, message }) => from === 'auctioneer/news' && message.type === 'Put',
  )
  expect(put.message).toMatchObject({ ads: [{ campaign: 'tea' }, { campaign: 'coffee' }] })

  await t.client.campaign('tea').pause()
  await t.settled() // a majority has confirmed the removal
  put.deliver()
  await t.clock.advance('1s')
  expect(served(t)).toEqual(['coffee', 'coffee', 'coffee'])

  await t.client.campaign('tea').resume()
  await t.clock.advance('11s')
  expect(served(t)).toEqual(['tea', 'tea', 'tea'])
})

it('serves on both sides of a partition, and removes an ad everywhere once it heals', async () => {
  await using t = await start()
  const { node } = await t.inspect('campaign', 'tea')
  const owner = t.nodes.find(({ name }) => name === node)!
  const isolated = t.nodes.find(({ name }) => name !== node)!

  t.network.partition([isolated.name])
  await owner.client.campaign('tea').pause()
  await t.clock.advance('1s')
  expect(findAds(owner, 'news')[0]?.campaign).toBe('coffee')
  expect(findAds(isolated, 'news')[0]?.campaign).toBe('tea')

  t.network.heal()
  await t.clock.advance('5s')
  expect(served(t)).toEqual(['coffee', 'coffee', 'coffee'])
})

it('retries a removal, and confirms it only with a majority', async () => {
  await using t = await start()
  const probe = t.createProbe<string>()
  const remove = { type: 'Remove', campaign: 'tea', belowVersion: 2, replyTo: probe.ref } as const
  const index = refOf(t.nodes[2], ServeIndex)

  t.network.partition(['c'])
  index.tell(remove)
  await probe.expectMessage('NotConfirmed')

  index.tell(remove)
  await t.clock.advance('1s') // its first attempt times out
  t.network.heal()
  await probe.expectMessage('Removed')
})

it('continues the auctions after the node of the auctioneer has crashed', async () => {
  await using t = await start()
  const { node } = await t.inspect('auctioneer', 'news')

  t.nodes.find(({ name }) => name === node)?.crash()
  await t.clock.advance('6m') // longer than an ad's lifetime

  expect(await (await t.fetch('/ads/news')).json()).toMatchObject({ campaign: 'tea' })
})

it('keeps the spend and a pause, and refills the index, after every node has crashed', async () => {
  await using t = await start()
  await t.fetch('/ads/news')
  await t.clock.advance('1s')
  await t.client.campaign('tea').pause()

  await t.restart()
  await t.clock.advance('15s')

  expect(served(t)).toEqual(['coffee', 'coffee', 'coffee'])
  expect(await t.client.campaign('tea').get()).toMatchObject({ spentCents: 5, isPaused: true })
})

it('never charges more than the budget, and then serves the runner-up', async () => {
  await using t = await start()

  await Promise.all(Array.from({ length: 15 }, () => t.fetch('/ads/news')))
  await t.clock.advance('1s')

  expect(await t.client.campaign('tea').get()).toMatchObject({ spentCents: 50 })
  expect(served(t)).toEqual(['coffee', 'coffee', 'coffee'])
})

it('lets an ad expire that no auction renews', async () => {
  await using t = await start()
  const ad = { campaign: 'juice', version: 1, text: 'Juice', priceCents: 9 }

  refOf(t.nodes[0], ServeIndex).tell({ type: 'Put', site: 'news', ads: [ad] })
  await t.clock.advance('299s')
  expect(served(t)).toEqual(['juice', 'juice', 'juice'])
  await t.clock.advance('2s')
  expect(served(t)).toEqual(['tea', 'tea', 'tea'])

  await t.clock.advance('10s') // the next auction deletes it
  expect(bucketsOf('news').filter((key) => t.nodes[0].data.read(key)?.has('juice'))).toEqual([])
})

it('refuses bad requests and bad terms, and charges nothing for them', async () => {
  await using t = await start()
  const tea = t.client.campaign('tea')

  for (const path of ['/', '/ads/', '/ads/unknown', '/ads/%', '/ads/news/more'])
    expect((await t.fetch(path)).status).toBe(404)
  expect((await t.fetch('/ads/news', { method: 'HEAD' })).status).toBe(405)
  await expect(tea.configure({ text: 'Tea', priceCents: -1, budgetCents: 50 })).rejects.toThrow(
    'priceCents',
  )

  await t.clock.advance('1s')
  expect(await tea.get()).toMatchObject({ priceCents: 5, spentCents: 0 })
})

// exploreApp runs the scenario again for each message: it is overtaken, lost or late, replication lags, or a node crashes.
it('charges once at most and removes a paused ad, under every single fault', async () => {
  let isChecking = false // the auctions that follow on the timer get no faults
  const others = /blog|coffee|cocoa/ // their messages would only repeat the runs of news and tea

  const { runs } = await exploreApp(
    app,
    {
      faults: 'all',
      messages: (m) => m.isDefault && !isChecking && !others.test(`${m.from} ${m.to}`),
    },
    async (t) => {
      t.client.auctioneer('news').tell({ type: 'RunAuction', replyTo: t.createProbe().ref })
      await t.clock.advance('2s')
      await t.fetch('/ads/news')
      await t.client.campaign('tea').pause()
      await t.settled()

      isChecking = true
      // A majority has confirmed the removal.
      t.always(
        'at most one node serves tea',
        () => served(t).filter((ad) => ad === 'tea').length <= 1,
      )
      await t.clock.advance('25s')
      expect(served(t)).toEqual(['coffee', 'coffee', 'coffee'])
      expect((await t.client.campaign('tea').get()).spentCents).toBeLessThanOrEqual(5)
    },
  )

  expect(runs).toBeGreaterThan(10)
}, 120_000)
