/** Checks what the manual and the examples say about faults, on their own code. */
import { type NodeContext, refOf, request, writeMajority } from 'troupe'
import type { Harness } from 'troupe/test'
import { describe, expect } from 'vitest'
import agent from '../../../examples/agent/app.ts'
import type { Model } from '../../../examples/agent/model.ts'
import { transcript } from '../../../examples/agent/transcript.ts'
import auction from '../../../examples/auction/app.ts'
import { findAds } from '../../../examples/auction/serve-index.ts'
import backOffice from '../../../examples/back-office/app.ts'
import chat from '../../../examples/chat/app.ts'
import checkout from '../../../examples/checkout/app.ts'
import type { Payments } from '../../../examples/checkout/payments.ts'
import { sign } from '../../../examples/checkout/webhook.ts'
import template from '../../../packages/troupe/template/app.ts'
import { manualApp, type Untyped } from './manual-app.ts'
import { all, PATIENT, repeated, survives } from './survives.ts'

const ann = { ...PATIENT, as: { id: 'ann' } }

function runningNode(t: Pick<Harness, 'nodes'>): NodeContext {
  return t.nodes.find(({ isRunning }) => isRunning) as NodeContext
}

describe('the recipes in docs/recipes, under injected faults', async () => {
  const payment = await manualApp('recipes/', 'self.deps.charge(self.state.cents, self.callId)')
  const keys = new Set<string>()
  const charge = async (_cents: number, key: string) => {
    keys.add(key)
    return 'paid'
  }
  survives(
    'the payment recipe charges with one idempotency key, although the customer pays twice',
    payment.app,
    { deps: { charge } },
    async (t: Untyped, faults) => {
      keys.clear()
      await faults.pause()
      await t.client.order('1', PATIENT).pay(500)
      await t.client.order('1', PATIENT).pay(500)
      await faults.end()
      await t.clock.advance('2m')
      expect(keys.size).toBe(1)
      expect(await t.client.order('1').status()).toBe('paid')
    },
  )

  const transfer = await manualApp('recipes/', 'transfer(self, to: string')
  survives(
    'the transfer recipe either credits or refunds each transfer once',
    transfer.app,
    {},
    async (t: Untyped, faults) => {
      const account = (id: string) => t.client.account(id, PATIENT)
      await account('closed').close()
      for (const to of ['closed', 'open']) {
        await faults.pause()
        await account('a').transfer(to, 300)
      }
      await faults.end()
      const balances = await Promise.all(['a', 'closed', 'open'].map((id) => account(id).balance()))
      expect(balances).toEqual([700, 1_000, 1_300])
    },
  )

  const purchase = await manualApp('recipes/', 'async buy(self, item: string)')
  survives(
    'the purchase recipe charges only the buyer that gets the last item',
    purchase.app,
    {},
    async (t: Untyped, faults) => {
      const buy = (id: string) =>
        t.client.cart(id, { ...PATIENT, idempotencyKey: 'checkout' }).buy('tea')
      await t.client.shelf('tea').fill()
      const results = new Map<string, unknown>()
      for (const id of ['ann', 'bob']) {
        await faults.pause()
        results.set(id, await repeated(t, () => buy(id)))
      }
      await faults.end()
      expect([...results.values()]).toContain('sold out')
      for (const [id, result] of results) {
        expect(await buy(id)).toBe(result)
        expect(await t.client.wallet(id).balance()).toBe(result === 'bought' ? 700 : 1_000)
      }
    },
  )

  const hold = await manualApp('recipes/', 'async endHold(self')
  survives(
    'the hold recipe sells a confirmed hold, and releases every other',
    hold.app,
    {},
    async (t: Untyped, faults) => {
      const order = (id: string) => t.client.order(id, PATIENT)
      const stock = t.client.stock('mug', PATIENT)
      await stock.add(7)
      await faults.pause()
      await order('sold').place('mug', 1)
      await t.clock.until(async () => (await order('sold').status()) === 'held', '10m')
      await order('sold').confirm()
      await faults.pause()
      await order('refused').place('mug', 8)
      await order('expired').place('mug', 2)
      faults.enough()
      await order('cancelled').place('mug', 4)
      await order('cancelled').cancel()
      await faults.end()
      expect(await stock.get()).toEqual({ available: 4, held: 2 })

      await t.clock.advance('16m')
      for (const id of ['sold', 'refused', 'expired', 'cancelled'])
        expect(await order(id).status()).toBe(id)
      expect(await stock.get()).toEqual({ available: 6, held: 0 })
    },
  )

  const limiter = await manualApp('recipes/', "entity('bucket'")
  survives(
    'the rate limiter recipe enforces its limit and deletes an idle key',
    limiter.app,
    {},
    async (t: Untyped, faults) => {
      await faults.pause()
      const startedAt = t.clock.now()
      const taken = await Promise.all(
        [1, 2, 3, 4].map(() => t.client.bucket('key', PATIENT).take()),
      )
      expect(taken.filter(Boolean).length).toBeGreaterThanOrEqual(3)
      expect(taken.filter(Boolean).length).toBeLessThanOrEqual(
        3 + (t.clock.now() - startedAt) / 1_000,
      )
      await faults.end()
      await t.clock.advance('2m')
      expect((await t.inspect('bucket', 'key')).isStored).toBe(false)
    },
  )

  const leaderboard = await manualApp('recipes/', "entity('player'")
  survives(
    "the leaderboard recipe shows a player's latest total",
    leaderboard.app,
    {},
    async (t: Untyped, faults) => {
      for (let wins = 0; wins < 2; wins++) {
        await faults.pause()
        await t.client.player('bob', PATIENT).win()
      }
      await faults.end()
      expect(await t.client.board('all').top()).toEqual([{ id: 'bob', wins: 2 }])
    },
  )

  const cron = await manualApp('recipes/', 'new Cron(')
  survives(
    'the cron recipe runs its nightly job once',
    cron.app,
    {},
    async (t: Untyped, faults) => {
      const { dueAt } = (await t.inspect('job', 'report')).state
      await t.clock.advance(dueAt - t.clock.now() - 10_000)
      await faults.pause()
      await t.clock.advance('20s')
      await faults.end()
      expect((await t.inspect('job', 'report')).state).toEqual({
        runs: 1,
        dueAt: dueAt + 86_400_000,
      })
    },
  )

  const sink = await manualApp('recipes/', "entity('searchSink'")
  survives(
    'the search sink recipe delivers the latest edit to the search index',
    sink.app,
    {},
    async (t: Untyped, faults) => {
      sink.scope.indexed.clear()
      for (const text of ['draft', 'final']) {
        sink.set('isServiceDown', text === 'draft')
        await faults.pause()
        await t.client.board('b', PATIENT).edit('card', text)
      }
      await faults.end()
      expect([...sink.scope.indexed.values()]).toMatchObject([{ text: 'final', version: 2 }])
    },
  )

  const list = await manualApp('recipes/', 'queries: { version:')
  survives(
    'the live list recipe shows a watcher the latest change',
    list.app,
    {},
    async (t: Untyped, faults) => {
      const board = t.client.board('ann', ann)
      const watching = (async () => {
        for await (const version of t.client.board.watch('ann', { as: ann.as }).version()) {
          const cards = await board.page()
          if (version === 2) return cards
        }
      })()
      for (const text of ['plan', 'build']) {
        await faults.pause()
        await board.put('1', text)
      }
      await faults.end()
      expect(await t.run(watching)).toEqual([{ id: '1', text: 'build' }])
    },
  )

  const fanOut = await manualApp('recipes/', 'addFollowers(self')
  survives(
    'the fan-out recipe reaches each follower once',
    fanOut.app,
    {},
    async (t: Untyped, faults) => {
      // With two batches, `exploreApp` would make thousands of runs.
      const count = faults.isRandom ? fanOut.scope.BATCH + 1 : 2
      const author = t.client.author('ann', PATIENT)
      await author.addFollowers(Array.from({ length: count }, (_, i) => `user-${i}`))
      await faults.pause()
      await author.publish('post')
      await t.clock.advance('5s')
      await faults.end()
      expect(await all(t.client.inbox.find('byCount', [1]))).toHaveLength(count)
    },
  )

  const permits = await manualApp('recipes/', "entity('permits'")
  survives(
    'the permits recipe neither loses nor duplicates a permit',
    permits.app,
    { skip: /report\/b/ },
    async (t: Untyped, faults) => {
      permits.scope.running.clear()
      permits.set('mostAtOnce', 0)
      const ids = ['a', 'b', 'c']
      await faults.pause()
      for (const id of ids) await t.client.report(id, PATIENT).print()
      await faults.end()
      for (const id of ids) expect(await t.client.report(id).status()).toBe('done')
      expect(permits.scope.mostAtOnce).toBeLessThanOrEqual(2)
      expect((await t.inspect('permits', 'render')).state).toEqual({ holders: [], waiting: [] })
    },
  )

  const deletion = await manualApp('recipes/', 'addNote(self')
  survives(
    'the account deletion recipe removes the account and its note',
    deletion.app,
    {},
    async (t: Untyped, faults) => {
      const account = t.client.account('ann', PATIENT)
      await account.open('ann@example.com')
      await faults.pause()
      const noteId = await account.addNote('private')
      await faults.pause()
      await account.close()
      await t.clock.advance('5s')
      await faults.end()
      await t.clock.advance('5s')
      expect((await t.inspect('account', 'ann')).isStored).toBe(false)
      expect((await t.inspect('note', noteId)).isStored).toBe(false)
    },
  )

  const route = await manualApp('recipes/', "fastify.post('/messages'")
  survives(
    'the HTTP route recipe posts a message once when the request is repeated',
    route.app,
    {},
    async (t: Untyped, faults) => {
      await t.client.room('r').invite('ann')
      await faults.pause()
      const posted = await repeated(t, async () => {
        const response = await t.fetch('/messages', {
          method: 'POST',
          headers: { authorization: 'Bearer token-of-ann', 'content-type': 'application/json' },
          body: JSON.stringify({ roomId: 'r', text: 'hi', idempotencyKey: 'message' }),
        })
        if (response.status === 503) throw new Error('unavailable')
        return response.json()
      })
      await faults.end()
      expect(posted).toEqual({ seq: 1 })
      expect(await all(t.client.room.stream('r', 'messages'))).toHaveLength(1)
    },
  )

  const push = await manualApp('recipes/', 'export const Ticker')
  survives(
    'the server-sent events recipe shows the latest headline',
    push.app,
    { isExplored: true },
    async (t: Untyped, faults) => {
      const open = async () => (await t.fetch('/tickers/sport')).body.getReader()
      let page = await repeated(t, open)
      await faults.pause()
      await repeated(t, () =>
        request(t.client.ticker('sport'), { type: 'Post', text: '1:0' } as Untyped),
      )
      await faults.end()
      const endedAt = t.clock.now()
      let shown = ''
      while (!shown.includes('1:0') && t.clock.now() - endedAt < 30_000) {
        const chunk = await page.read().catch(() => undefined)
        if (chunk?.value === undefined) page = await repeated(t, open)
        else shown += Buffer.from(chunk.value).toString()
      }
      expect(shown).toContain('1:0')
    },
  )

  const workers = await manualApp('recipes/', "role: 'worker'")
  const roles = { api: ['a', 'b'], worker: ['c'] }
  survives(
    'the roles recipe renders the report on the node with the worker role',
    workers.app,
    { roles },
    async (t: Untyped, faults) => {
      await faults.pause()
      await t.client.cart('ann', PATIENT).order()
      await faults.end()
      expect(await t.inspect('report', 'ann')).toMatchObject({ node: 'c', state: { text: 'done' } })
    },
  )

  const deadline = await manualApp('recipes/', "entity('deadline'")
  survives(
    "the deadline recipe expires a cart after the cart's deadline",
    deadline.app,
    { needsAllFaults: true },
    async (t: Untyped, faults) => {
      const ask = (id: string, type: string) =>
        repeated(t, () => request(t.client.cart(id), { type } as Untyped))
      const open = (id: string) =>
        repeated(t, async () => expect(await ask(id, 'Open')).toBe('open'))
      if (faults.isRandom) {
        // An outage that outlasts the cart's call of the deadline, which random faults hardly ever do.
        await ask('ann', 'Get')
        t.store.fail()
        await Promise.all([open('ann'), t.clock.advance('25s').then(() => t.store.heal())])
      } else await open('ann')
      await t.clock.advance(30 * 60_000 - 10_000)
      // The random faults meet the first cart's deadline, and the opening of a second cart.
      const ids = faults.isRandom ? ['ann', 'bob'] : ['ann']
      await faults.pause()
      if (faults.isRandom) await open('bob')
      await t.clock.advance('20s')
      await faults.end()
      if (faults.isRandom) await t.clock.advance('31m')
      for (const id of ids) {
        expect(await ask(id, 'Get')).toBe('expired')
        expect((await t.inspect('deadline', id)).isStored).toBe(false)
      }
    },
  )
})

describe('the code in the guides, under injected faults', async () => {
  const tutorial = await manualApp('entities/tutorial.md', 'carrier.book(')
  survives(
    'the order in tutorial.md gets a parcel booked after it is paid',
    tutorial.app,
    {},
    async (t: Untyped, faults) => {
      const order = t.client.order('1', PATIENT)
      await faults.pause()
      await order.place(500)
      await order.add('tea', 350)
      await faults.pause()
      await order.pay()
      await faults.end()
      expect(await order.get()).toEqual({ status: 'paid', cents: 850, parcel: 'parcel-1' })
    },
  )

  const entities = await manualApp('entities.md', "idempotencyKey: 'payment-17'")
  survives(
    'the account in entities.md applies a repeated deposit once',
    entities.app,
    {},
    async (t: Untyped, faults) => {
      for (let calls = 0; calls < 2; calls++) {
        await faults.pause()
        expect(
          await t.client.account('a', { ...PATIENT, idempotencyKey: 'payment' }).deposit(500),
        ).toBe(500)
      }
      await faults.end()
      expect(await all(t.client.account.list({ tag: 'funded' }))).toEqual(['a'])
    },
  )

  const tasks = await manualApp('entities/tasks.md', 'page < 60')
  survives(
    'the task in tasks.md ends with exactly 60 pages committed',
    tasks.app,
    {},
    async (t: Untyped, faults) => {
      const report = t.client.report('q1', PATIENT)
      await faults.pause()
      await report.print()
      await t.clock.advance('2.5s')
      faults.enough()
      await faults.end()
      expect(await report.get()).toEqual({ pages: 60, status: 'new' })
    },
  )

  const mail = await manualApp('entities/failing-work.md', "entity('invoice'")
  survives(
    'the invoice in failing-work.md uses the same idempotency key for every attempt to mail it',
    mail.app,
    {},
    async (t: Untyped, faults) => {
      mail.scope.keys.length = 0
      await faults.pause()
      await t.client.invoice('17', PATIENT).issue()
      await faults.end()
      expect(await t.client.invoice('17').isMailed()).toBe(true)
      expect(new Set(mail.scope.keys).size).toBe(1)
      expect(t.errors.splice(0)).toMatchObject([{ message: 'the mail service is down' }])
    },
  )

  const meter = await manualApp('recipes/', 'context.pipeToSelf(')
  survives(
    'the meter in the recipes charges a trip once',
    meter.app,
    {},
    async (t: Untyped, faults) => {
      await faults.pause()
      await repeated(t, async () => {
        const message: Untyped = { type: 'Charge', trip: 'trip' }
        const outcome = await request(refOf(runningNode(t), meter.scope.Meter), message, {
          timeoutMs: 65_000,
        })
        expect(outcome).toBe('700 left')
      })
      await faults.end()
      expect((await t.inspect('account', 'fleet')).state).toEqual({ cents: 700 })
    },
  )

  const publisher = await manualApp('recipes/', "entity('publisher'")
  survives(
    'the publisher in the recipes shows a committed price on the display',
    publisher.app,
    { needsAllFaults: true },
    async (t: Untyped, faults) => {
      const { shown } = publisher.scope
      shown.clear()
      await faults.pause()
      await t.client.product('tea', PATIENT).setPrice(450)
      await faults.end()
      await t.clock.advance('20s')
      expect([...shown]).toEqual([450])
    },
  )

  const mirrored = await manualApp('entities/mirrors.md', "mirror('prices'")
  survives(
    'the mirror in mirrors.md shows the open lots on every node',
    mirrored.app,
    {},
    async (t: Untyped, faults) => {
      await faults.pause()
      await t.client.lot('vase', PATIENT).bid(900)
      await t.client.lot('clock', PATIENT).bid(300)
      await faults.pause()
      await t.client.lot('vase', PATIENT).close()
      await faults.end()
      await t.settled()
      for (const { data } of t.nodes)
        expect(data.read(mirrored.scope.Prices).toJSON()).toEqual({ clock: 300 })
    },
  )

  const stock = await manualApp('runtime/stock.md', 'const sell = ')
  survives(
    'the counter in stock.md sells no more items than are in stock',
    stock.app,
    {},
    async (t: Untyped, faults) => {
      const { Stock, sell } = stock.scope
      const consistency = writeMajority()
      await t.run(
        t.nodes[0].data.update(Stock, (items: Untyped) => items.increment(10), { consistency }),
      )
      let sold = 0
      const sellOnEachNode = async () => {
        for (const node of t.nodes.toReversed()) {
          await faults.pause()
          // A sale is not awaited, because it never settles if its node crashes.
          if (node.isRunning)
            sell(node.data, 4).then(
              (isSold: boolean) => (sold += isSold ? 4 : 0),
              () => {},
            )
          await t.clock.advance('3s')
          faults.enough()
        }
      }
      await sellOnEachNode()
      await faults.end()
      if (faults.isRandom) {
        await t.clock.advance('6m') // the rights of a crashed node pass on
        await sellOnEachNode()
      }
      // A sale whose node has crashed takes its items too, but is missing from `sold`.
      const isSoldOut = (node: Untyped) => node.isRunning && node.data.read(Stock)?.value === 2
      t.sometimes('all that can be sold is sold', () => sold > 0 && t.nodes.some(isSoldOut))
      expect(sold).toBeLessThanOrEqual(10)
    },
  )

  const counter = await manualApp('runtime/persistence.md', 'DurableState.behavior({')
  survives(
    'the counter in persistence.md never loses a confirmed increment',
    counter.app,
    {},
    async (t: Untyped, faults) => {
      let durable = 0
      for (let round = 0; round < 2; round++) {
        await faults.pause()
        const next = await repeated(t, () =>
          request(t.client.counter('x'), { type: 'Add' } as Untyped),
        )
        expect(next).toBeGreaterThan(durable)
        durable = next as number
      }
      await faults.end()
    },
  )
})

describe('the template and example projects, under injected faults', () => {
  survives(
    'the project template cancels an unpaid order, but not a paid order',
    template,
    {},
    async (t, faults) => {
      const order = (id: string) => t.client.order(id, PATIENT)
      await order('unpaid').place(500)
      await t.clock.advance(30 * 60_000 - 10_000)
      await faults.pause()
      await order('paid').place(500)
      await order('paid').pay()
      await t.clock.advance('20s')
      await faults.end()
      await t.clock.advance('31m')
      expect(await order('unpaid').get()).toMatchObject({ status: 'cancelled' })
      expect(await order('paid').get()).toMatchObject({ status: 'paid' })
    },
  )

  const model: Model = async function* () {
    for (const word of ['Just ', 'because.']) {
      await new Promise((resolve) => setTimeout(resolve, 3_000))
      yield word
    }
  }
  survives(
    "the agent example stores the model's whole response once",
    agent,
    { deps: { model } },
    async (t, faults) => {
      await faults.pause()
      await t.client.conversation('c', ann).ask('Why?')
      await faults.end()
      expect(await transcript(t.client.conversation.stream('c', 'events'))).toEqual([
        { role: 'user', content: 'Why?' },
        { role: 'assistant', content: 'Just because.' },
      ])
    },
  )

  survives(
    'the auction example charges an ad at most once, and removes the ad of a paused campaign',
    auction,
    { isExplored: true },
    async (t, faults) => {
      await t.clock.advance('2s')
      await faults.pause()
      const ad = await t.fetch('/ads/news').then(
        (response) => response.text(),
        () => 'perhaps tea',
      )
      await faults.pause()
      await t.client.campaign('tea', PATIENT).pause()
      await faults.end()
      await t.clock.advance('25s')
      expect(t.nodes.map((node) => findAds(node, 'news')[0]?.campaign)).toEqual([
        'coffee',
        'coffee',
        'coffee',
      ])
      expect((await t.client.campaign('tea').get()).spentCents).toBeLessThanOrEqual(
        ad.includes('tea') ? 5 : 0,
      )
    },
  )

  survives(
    'the back-office example records an order and its payment once',
    backOffice,
    {},
    async (t, faults) => {
      const order = t.client.order('1', PATIENT)
      await faults.pause()
      await order.setLine('mug', 2, 900)
      await order.place('ada')
      await faults.pause()
      await order.pay()
      await faults.end()
      const ledger = await all(t.client.account.stream('ada', 'ledger'))
      expect(ledger.map(({ entry }) => entry.owedCents)).toEqual([1_800, 0])
    },
  )

  survives(
    'the chat example shows each message to a subscriber once',
    chat,
    {},
    async (t, faults) => {
      const room = t.client.room('general', ann)
      await room.join()
      const texts = ['one', 'two']
      const shown: string[] = []
      const following = (async () => {
        for await (const { entry } of t.client.room.stream('general', 'messages', {
          as: ann.as,
          follow: true,
        }))
          if (shown.push(entry.text) === texts.length) break
      })()
      for (const text of texts) {
        await faults.pause()
        await room.post(text)
      }
      await faults.end()
      await t.run(following)
      expect(shown).toEqual(texts)
    },
  )

  const [charges, refunds] = [new Set<string>(), new Set<string>()]
  const payments: Payments = {
    webhookSecret: 'test',
    charge: async (_id, _cents, { idempotencyKey }) => void charges.add(idempotencyKey),
    refund: async (_id, { idempotencyKey }) => void refunds.add(idempotencyKey),
  }
  survives(
    'the checkout example releases the stock of an unpaid order, and refunds its late payment once',
    checkout,
    { deps: { payments } },
    async (t, faults) => {
      charges.clear()
      refunds.clear()
      await t.client.stock('mug').add(3, 900)
      await faults.pause()
      await t.client.order('1', PATIENT).place('mug', 2)
      await t.clock.advance('18m')
      const body = JSON.stringify({ type: 'paid', orderId: '1', paymentId: 'p' })
      const headers = { signature: sign(payments.webhookSecret, body) }
      await repeated(t, async () =>
        expect((await t.fetch('/webhook', { method: 'POST', headers, body })).status).toBe(204),
      )
      await faults.end()
      expect(await t.client.order('1').get()).toMatchObject({ status: 'refunded' })
      expect(await t.client.stock('mug').get()).toMatchObject({ available: 3 })
      expect([charges.size, refunds.size]).toEqual([1, 1])
    },
  )
})
