import { defineApp, entity, type Self, UserError } from 'troupe'
import { demoPayments, type Payments } from './payments.ts'
import { webhook } from './webhook.ts'

// One entity for each product. It runs one method at a time, so it cannot oversell.
const stock = entity('stock', {
  state: { available: 0, cents: 0 },
  methods: {
    add(self, quantity: number, cents: number) {
      self.state = { available: self.state.available + count(quantity), cents: count(cents) }
    },
    reserve(self, orderId: string, quantity: number) {
      if (quantity > self.state.available) return self.send(order, orderId).soldOut()
      self.state.available -= quantity
      self.send(order, orderId).reserved(quantity * self.state.cents)
    },
    release(self, quantity: number) {
      self.state.available += quantity
    },
  },
  queries: { get: (self) => self.state },
})

// new → reserving → paying → paid → refunding → refunded
//           ↓         ↓                ↑ a late payment
//       sold-out   cancelled ──────────┘
type Ended = 'sold-out' | 'cancelled' | 'refunding' | 'refunded'
interface Order {
  status: 'new' | 'reserving' | 'paying' | 'paid' | Ended
  sku: string
  quantity: number
  cents: number
  paymentId: string
}

const order = entity('order', {
  state: { status: 'new', sku: '', quantity: 0, cents: 0, paymentId: '' } as Order,
  deps: {} as { payments: Payments },
  methods: {
    place(self, sku: string, quantity: number) {
      if (self.state.status !== 'new') throw new UserError('ALREADY_PLACED')
      self.state = { ...self.state, status: 'reserving', sku, quantity: count(quantity) }
      // A send is stored with the state and applied once, so no crash loses or repeats it.
      self.send(stock, sku).reserve(self.id, quantity)
    },
    soldOut(self) {
      self.state.status = 'sold-out'
    },
    reserved(self, cents: number) {
      self.state = { ...self.state, status: 'paying', cents }
      self.start('charge')
      self.remind('deadline', '15m')
    },
    // From the webhook, which can come twice, or after the order was cancelled.
    paid(self, paymentId: string) {
      const { status } = self.state
      if (status !== 'paying' && status !== 'cancelled') return
      self.state = { ...self.state, paymentId, status: status === 'paying' ? 'paid' : 'refunding' }
      if (status === 'cancelled') self.start('refund')
    },
    declined: (self) => cancel(self),
    refund(self) {
      if (self.state.status !== 'paid') throw new UserError('NOT_PAID')
      self.state.status = 'refunding'
      self.send(stock, self.state.sku).release(self.state.quantity)
      self.start('refund')
    },
  },
  queries: { get: (self) => self.state },
  reminders: { deadline: (self) => cancel(self) },
  // A task runs beside the order's calls, and is retried after a throw or a crash. Its taskId
  // stays the same, so the payment service can tell a retry from a second payment.
  tasks: {
    charge: {
      timeout: '30s',
      run: ({ id, state, deps, taskId, signal }) =>
        deps.payments.charge(id, state.cents, { idempotencyKey: taskId, signal }),
    },
    refund: {
      timeout: '30s',
      async run(task) {
        const options = { idempotencyKey: task.taskId, signal: task.signal }
        await task.deps.payments.refund(task.state.paymentId, options)
        await task.commit((self) => void (self.state.status = 'refunded'))
      },
    },
  },
})

// The payment service may have taken the charge already. Then `paid` follows, and refunds it.
function cancel(self: Self<Order>): void {
  if (self.state.status !== 'paying') return
  self.state.status = 'cancelled'
  self.cancelTask('charge')
  self.send(stock, self.state.sku).release(self.state.quantity)
}

// Types do not check what arrives over HTTP. `schemas` does that with Zod and the like.
function count(value: number): number {
  if (Number.isInteger(value) && value >= 1 && value <= 1_000_000) return value
  throw new UserError('INVALID_NUMBER', 'expected a whole number from 1 to 1,000,000')
}

export default defineApp({
  name: 'checkout',
  entities: { stock, order },
  deps: { payments: demoPayments },
  http: ({ client, deps }) =>
    webhook(deps.payments.webhookSecret, ({ type, orderId, paymentId }) =>
      type === 'paid' ? client.order(orderId).paid(paymentId) : client.order(orderId).declined(),
    ),
})
