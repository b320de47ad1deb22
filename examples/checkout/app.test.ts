import { simulateApp, testApp } from 'troupe/test'
import { expect, it, onTestFinished } from 'vitest'
import app from './app.ts'
import type { Payments } from './payments.ts'
import { sign } from './webhook.ts'

/** Applies each request once for its key, and then loses the reply to its first attempt. */
function flakyPayments() {
  const charges = new Map<string, { orderId: string; cents: number }>()
  const refunds = new Map<string, string>()
  async function apply<T>(requests: Map<string, T>, key: string, request: T) {
    if (requests.has(key)) return
    requests.set(key, request)
    throw new Error('connection reset')
  }
  const payments: Payments = {
    webhookSecret: 'test',
    charge: (orderId, cents, options) => apply(charges, options.idempotencyKey, { orderId, cents }),
    refund: (paymentId, options) => apply(refunds, options.idempotencyKey, paymentId),
  }
  const reset = () => [charges, refunds].forEach((requests) => requests.clear())
  return {
    payments,
    reset,
    charges: () => [...charges.values()],
    refunds: () => [...refunds.values()],
  }
}

/** Takes the errors of `flakyPayments` out of the list. Any other error still fails the test. */
function acceptLostReplies(errors: Error[]) {
  errors.push(...errors.splice(0).filter(({ message }) => message !== 'connection reset'))
}

/** Three nodes on virtual time. Order 1 has reserved two of three mugs, and waits for its payment. */
async function shopWithOrder() {
  const service = flakyPayments()
  const t = await testApp(app, {
    deps: { payments: service.payments },
  })
  onTestFinished(() => {
    acceptLostReplies(t.errors)
    return t.stop()
  })
  const [order, mugs] = [t.client.order('1'), t.client.stock('mug')]
  await mugs.add(3, 900)
  await order.place('mug', 2)
  await t.clock.advance('1m')
  return { ...service, t, order, mugs }
}

it("an order is charged once, although the payment service's reply is lost and the payment is confirmed twice", async () => {
  const { t, order, mugs, charges, refunds } = await shopWithOrder()
  await order.paid('p1')
  await order.paid('p1')
  await t.clock.advance('1h')

  expect(await order.get()).toMatchObject({ status: 'paid' })
  expect(await mugs.get()).toMatchObject({ available: 1 })
  expect(charges()).toEqual([{ orderId: '1', cents: 1800 }])
  expect(refunds()).toEqual([])
})

it('an unpaid order is canceled at its deadline, even after all nodes crash', async () => {
  const { t, order, mugs, refunds } = await shopWithOrder()
  await t.restart()
  await t.clock.advance('15m')
  expect(await order.get()).toMatchObject({ status: 'cancelled' })

  await order.paid('p1')
  await order.paid('p1')
  await t.clock.advance('1m')
  expect(await order.get()).toMatchObject({ status: 'refunded' })
  expect(await mugs.get()).toMatchObject({ available: 3 })
  expect(refunds()).toEqual(['p1'])
})

it('a paid order is refunded once, and a second refund fails with NOT_PAID', async () => {
  const { t, order, mugs, refunds } = await shopWithOrder()
  await order.paid('p1')
  await order.refund()
  await expect(order.refund()).rejects.toMatchObject({ code: 'NOT_PAID' })
  await t.clock.advance('1h')

  expect(await mugs.get()).toMatchObject({ available: 3 })
  expect(refunds()).toEqual(['p1'])
})

it('an order releases its reserved stock once, even if its payment is reported as declined twice', async () => {
  const { t, order, mugs } = await shopWithOrder()
  await order.declined()
  await order.declined()
  await t.clock.advance('1h')

  expect(await mugs.get()).toMatchObject({ available: 3 })
})

it('an order rejects a negative quantity', async () => {
  const { t } = await shopWithOrder()
  await expect(t.client.order('2').place('mug', -1)).rejects.toMatchObject({
    code: 'INVALID_NUMBER',
  })
})

it('stock, charges and refunds stay consistent with the orders through crashes, partitions and store outages', async () => {
  const { payments, charges, refunds, reset } = flakyPayments()
  const options = { seeds: 2, deps: { payments } } as const
  await simulateApp(app, options, async (t) => {
    reset()
    const order = (id: string) => t.client.order(id, { timeout: '10m' })
    const ids = ['1', '2', '3', '4', '5', '6']
    await t.client.stock('mug').add(4, 900)
    const faults = t.faults({ duration: '30s' })
    await Promise.all(ids.map((id) => order(id).place('mug', 1)))
    for (let round = 0; round < 5; round++) {
      await t.clock.advance('5s')
      for (const { orderId } of charges().slice(0, 2)) await order(orderId).paid(`p${orderId}`)
    }
    await faults
    await t.clock.advance('20m')
    for (const { orderId } of charges()) await order(orderId).paid(`p${orderId}`)
    await t.clock.advance('1m')

    const orders = await Promise.all(ids.map((id) => order(id).get()))
    const having = (status: string) => orders.filter((each) => each.status === status)
    expect(having('sold-out')).toHaveLength(2)
    expect(charges()).toHaveLength(4)
    expect(having('paid').length + having('refunded').length).toBe(4)
    expect(refunds().toSorted()).toEqual(
      having('refunded')
        .map((each) => each.paymentId)
        .toSorted(),
    )
    expect(await t.client.stock('mug').get()).toMatchObject({ available: refunds().length })
    acceptLostReplies(t.errors)
  })
}, 120_000)

it('the webhook route marks an order as paid only for a correctly signed "paid" event', async () => {
  await using t = await testApp(app, {
    deps: { payments: flakyPayments().payments },
  })
  const { client } = t
  const status = async () => (await client.order('1').get()).status
  const post = async (secret: string, type = 'paid') => {
    const body = JSON.stringify({ type, orderId: '1', paymentId: 'p1' })
    const headers = { signature: sign(secret, body) }
    return (await t.fetch('/webhook', { method: 'POST', headers, body })).status
  }
  const { webhookSecret } = flakyPayments().payments
  await client.stock('mug').add(1, 900)
  await client.order('1').place('mug', 1)
  await t.settled()
  acceptLostReplies(t.errors)
  expect(await status()).toBe('paying')

  expect(await post('wrong secret')).toBe(401)
  expect(await post(webhookSecret, 'x'.repeat(10_000))).toBe(413)
  expect(await post(webhookSecret, 'newsletter')).toBe(204)
  expect(await status()).toBe('paying')
  expect([await post(webhookSecret), await post(webhookSecret)]).toEqual([204, 204])
  expect(await status()).toBe('paid')
})
