// The app of the `calls` fixtures: `fillTill` runs on the release, and the tests open what it left.
import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { on, once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { nodePlatform } from '@troupe/actor'
import { CapturedLogs } from '@troupe/testkit'
import { defineApp, entity, serveGateway, serveLive, start, UserError } from 'troupe'
import { connect } from 'troupe/client'
import { WebSocket } from 'ws'
import type { RunningNode } from '../../packages/troupe/src/node/running-node.ts'
import type { Place } from './formats.ts'
import { storeOf } from './shop.ts'
import { type AppRelease, defineTab, fillTabs } from './tab.ts'

/** What `connect()` has sent for one call without arguments. */
export interface SentRequest {
  readonly path: string
  readonly headers: Record<string, string>
}

const TOKEN = 'token of the fixture'

/** Before the third release, `buy` and the reminder fail. `indexed` gets the color of each state whose index entry is computed. */
function defineTill(release: AppRelease, indexed: Set<string>) {
  const isHeld = release < 3
  const failIfHeld = (): void => {
    if (isHeld) throw new UserError('HELD', 'held back for the fixture', { größe: 1n })
  }
  const account = entity('account', {
    state: { count: 0 },
    access: { pay: () => true },
    queries: { count: (self) => self.state.count },
    methods: {
      add: (self) => ++self.state.count,
      pay: (self) => [++self.state.count, self.callId],
      addLater: (self) => self.remind('addNow', 0),
    },
    reminders: {
      addNow(self) {
        failIfHeld()
        self.state.count++
      },
    },
  })
  const order = entity('order', {
    state: {},
    keepsFailures: true,
    methods: {
      async buy(self) {
        await self.call(account, 'buyer').add()
        failIfHeld()
      },
    },
  })
  const item = entity('item', {
    version: isHeld ? 2 : 3,
    indexVersion: 1,
    migrate: (state) => state as { color: string },
    state: { color: '' },
    indexes: {
      byColor({ color }) {
        indexed.add(color)
        return [color]
      },
    },
    methods: { paint: (self, color: string) => void (self.state.color = color) },
  })
  return defineApp({
    name: 'till',
    entities: { account, order, item, ...defineTab(release) },
    authenticate: () => ({ id: 'zoë' }),
  })
}

export async function startTill(place: Place, release: AppRelease = 3) {
  const platform = nodePlatform({ folder: place.folder })
  const clock = { ...platform.clock, wallMs: () => Date.now() - (place.ageMs ?? 0) }
  const indexed = new Set<string>()
  const node = await start(defineTill(release, indexed), {
    store: storeOf(place),
    cluster: { seeds: [] },
    platform: { ...platform, clock },
    logger: new CapturedLogs().logger,
  })
  const internals = node as unknown as RunningNode
  const server = createServer()
  serveGateway(node, server, { token: TOKEN })
  serveLive(node, server)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return {
    node,
    internals,
    indexed,
    url,
    failingIds: () => internals.persistence.ids({ tag: '|failing', limit: 10 }),
    async findItems(color: string): Promise<string[]> {
      const ids: string[] = []
      for await (const { id } of node.client.item.find('byColor', [color])) ids.push(id)
      return ids
    },
    /** Sends a request again, and returns the body of the reply. */
    async repeat({ path, headers }: SentRequest, moreHeaders = {}): Promise<unknown> {
      const init = { method: 'POST', headers: { ...headers, ...moreHeaders }, body: '[]' }
      return (await fetch(url + path, init)).json()
    },
    /** Has a user's token checked, and calls `pay`, always with one call id. Returns the replies without time and limits. */
    async payAsUser(): Promise<string[]> {
      const socket = new WebSocket(`${url.replace('http', 'ws')}/_troupe/live`)
      const messages = on(socket, 'message', { signal: AbortSignal.timeout(50_000) })
      await once(socket, 'open')
      const replies: string[] = []
      for (const frame of [
        '{"t":"hello","version":1,"token":"jeton","isRefusable":true,"confirms":true}',
        '{"t":"check","ref":1,"token":"nouveau","isNewer":true}',
        `{"t":"call","ref":2,"type":"account","id":"user","name":"pay","callId":"chosen-by-the-user","timeout":50000,"deadline":${clock.wallMs() + 50_000}}\n[]`,
      ]) {
        socket.send(frame)
        const [reply] = (await messages.next()).value as [Buffer]
        replies.push(reply.toString().replaceAll(/(?<="(?:time|calls|characters)":)[\d.]+/g, '0'))
      }
      await messages.return?.()
      socket.close()
      return replies
    },
    async stop() {
      await node.stop()
      server.close().closeAllConnections()
    },
  }
}

/** Leaves a running node, because a graceful stop would move the receipts of clients out of the record. */
export async function fillTill(place: Place) {
  const first = await startTill(place, 1)
  await first.node.client.tab('migrated').add()
  await first.stop()

  const till = await startTill(place, 2)
  const tabs = await fillTabs(till.node.client)
  const { account, order, item } = till.node.client
  for (const color of ['green', 'red']) await item(`${color} tea`).paint(color)
  assert.deepEqual(await till.findItems('green'), ['green tea'])
  await assert.rejects(order('kept', { idempotencyKey: 'clé' }).buy(), { code: 'HELD' })
  await account('failing').addLater()
  const deadline = Date.now() + 50_000
  while ((await till.failingIds()).length === 0) {
    assert(Date.now() < deadline, 'the reminder has not failed')
    await sleep(20)
  }
  const userReplies = await till.payAsUser()
  assert.deepEqual(
    userReplies.map((reply) => /^{"t":"(\w+)"/.exec(reply)?.[1]),
    ['welcome', 'checked', 'result'],
  )

  const requests: SentRequest[] = []
  // The gateway keeps its requests from the server's listeners.
  const note = (event: unknown): void => {
    const { url = '', headers } = (event as { request: IncomingMessage }).request
    const own = Object.entries(headers).filter(([name]) =>
      /^(troupe-|authorization|content-type)/.test(name),
    )
    requests.push({ path: url, headers: Object.fromEntries(own) as SentRequest['headers'] })
  }
  subscribe('http.server.request.start', note)
  const service = connect<ReturnType<typeof defineTill>>(till.url, { token: TOKEN })
  // The id of the second call acknowledges the reply to the first.
  await service.account('service').add()
  await service.account('service').add()
  unsubscribe('http.server.request.start', note)
  assert.equal(requests.length, 2)
  const record = await till.internals.repair({ action: 'Record', type: 'account', id: 'service' })
  assert.match(JSON.stringify(record), /clients/)
  assert.doesNotMatch(JSON.stringify(record), /hasReceipts/)
  const [acknowledged, unacknowledged] = requests
  return {
    expected: { acknowledged, unacknowledged, userReplies, ...tabs },
    stop: () => till.stop(),
  }
}
