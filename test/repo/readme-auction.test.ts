import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { LWWMapKey, refOf } from 'troupe'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'
import { root } from './repository.ts'

const folder = join(root, 'test/repo/.examples')
const [, source = ''] =
  /^```ts\n(\/\/ app\.ts.*?)^```$/ms.exec(readFileSync(join(root, 'README.md'), 'utf8')) ?? []
mkdirSync(folder, { recursive: true })
writeFileSync(join(folder, 'app.ts'), source)
const { default: app, ServeIndex } = await import(join(folder, 'app.ts'))
const start = () => testApp(app as Parameters<typeof testApp>[0])
type Auction = Awaited<ReturnType<typeof start>>
const clientOf = (t: Auction) =>
  t.client as unknown as {
    campaign(id: string): { configure(cents: number): Promise<void> }
    auctioneer(id: string): { tell(message: object): void }
  }

async function winnersOf(t: Auction, campaigns: string[]) {
  clientOf(t).auctioneer('news').tell({ type: 'RunAuction', campaigns })
  await t.clock.advance('5s')
  return t.nodes.map(({ data }) => data.read(LWWMapKey.create('ads'))?.get('news'))
}

it.each([
  ['ten idle minutes', (t: Auction) => t.clock.advance('10m')],
  ['a crash of all nodes', (t: Auction) => t.restart()],
  ['a deploy', (t: Auction) => t.deploy(app)],
])("the highest offer wins the README's auction after %s", async (_, event) => {
  await using t = await start()
  await clientOf(t).campaign('coffee').configure(3)
  await clientOf(t).campaign('tea').configure(5)

  await event(t)

  expect(await winnersOf(t, ['coffee', 'tea', 'cocoa'])).toEqual(['tea', 'tea', 'tea'])
})

it("no campaign wins the README's auction without an offer", async () => {
  await using t = await start()
  expect(await winnersOf(t, ['coffee', 'tea'])).toEqual([undefined, undefined, undefined])
})

it("a removal that waits on an evicted node takes effect in the README's auction", async () => {
  await using t = await start()
  await clientOf(t).campaign('tea').configure(5)
  expect(await winnersOf(t, ['tea'])).toEqual(['tea', 'tea', 'tea'])
  const probe = t.createProbe<string>()
  const [, , c] = t.nodes
  const { uid } = c.cluster.self

  t.network.partition(['c'])
  refOf(c, ServeIndex).tell({ type: 'RemoveCampaign', campaign: 'tea', replyTo: probe.ref })
  await probe.expectNoMessage('30s')
  t.network.heal()
  await t.clock.advance('30s')

  expect(c.cluster.self.uid).not.toBe(uid)
  expect(t.nodes.map(({ data }) => data.read(LWWMapKey.create('ads'))?.size)).toEqual([0, 0, 0])
})
