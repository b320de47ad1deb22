import { createHmac, timingSafeEqual } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import type { HttpListener } from 'troupe'

export interface PaymentEvent {
  type: 'paid' | 'declined'
  orderId: string
  paymentId: string
}

export function sign(secret: string, body: string): string {
  return createHmac('sha256', secret).update(body).digest('hex')
}

/** Serves `POST /webhook`. It responds with 204 only after `handle` has stored the event. */
export function webhook(
  secret: string,
  handle: (event: PaymentEvent) => Promise<void>,
): HttpListener {
  async function statusOf(request: IncomingMessage): Promise<number> {
    if (request.method !== 'POST' || request.url !== '/webhook') return 404
    if (!(Number(request.headers['content-length']) <= 10_000)) return 413
    const body = await text(request)
    const expected = Buffer.from(sign(secret, body))
    const given = Buffer.from(String(request.headers['signature']))
    if (given.length !== expected.length || !timingSafeEqual(given, expected)) return 401
    const event = JSON.parse(body) as PaymentEvent
    // Payment services send other events too.
    if (event.type === 'paid' || event.type === 'declined') await handle(event)
    return 204
  }
  return async (request, response) => {
    const status = await statusOf(request).catch((error: unknown) => {
      console.error('The webhook failed, and the payment service will repeat it:', error)
      return 503
    })
    response.writeHead(status).end()
  }
}
