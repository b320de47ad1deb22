import { createHash } from 'node:crypto'
import { type PaymentEvent, sign } from './webhook.ts'

interface RequestOptions {
  /** The service applies one request for each key. */
  idempotencyKey: string
  signal: AbortSignal
}

/** A request that fails may still have been applied. */
export interface Payments {
  /** Starts a payment. The service posts its outcome to the webhook, until that responds with 2xx. */
  charge(orderId: string, cents: number, options: RequestOptions): Promise<void>
  refund(paymentId: string, options: RequestOptions): Promise<void>
  webhookSecret: string
}

/** Fails half of the requests, and prints the webhook call for you to make. Replace it with your provider. */
export function demoPayments(): Payments {
  const webhookSecret = 'demo'
  const failSometimes = () => {
    if (Math.random() < 0.5) throw new Error('the payment service is unavailable')
  }
  return {
    webhookSecret,
    async charge(orderId, cents, { idempotencyKey }) {
      failSometimes()
      const paymentId = createHash('sha256').update(idempotencyKey).digest('hex').slice(0, 12)
      const event: PaymentEvent = { type: 'paid', orderId, paymentId }
      // A quote in the order's id must not end the shell's string.
      const body = JSON.stringify(event).replaceAll("'", '\\u0027')
      const request = `-H 'Signature: ${sign(webhookSecret, body)}' -d '${body}'`
      console.log(`To pay ${cents} cents: curl ${request} http://127.0.0.1:7070/webhook`)
    },
    async refund(paymentId) {
      failSometimes()
      console.log(`Refunded payment ${paymentId}`)
    },
  }
}
