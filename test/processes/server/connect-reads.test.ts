import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import Fastify from 'fastify'
import { defineApp, entity } from 'troupe'
import { connect } from 'troupe/client'
import { expect, it, onTestFinished } from 'vitest'
import { all } from '../../troupe/app/conformance/backend.ts'

const card = entity('card', {
  state: '',
  indexes: { byText: (text) => [text] },
  streams: { edits: '' },
  methods: { get: (self) => self.state },
})
const app = defineApp({ name: 'cards', entities: { card } })

/** A gateway that handles each request with the next of `steps`, and leaves further ones unanswered. */
async function gateway(...steps: ((response: ServerResponse) => unknown)[]) {
  const server = createServer((_, response) => steps.shift()?.(response))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

const page = (id: string, hasMore: boolean) => (response: ServerResponse) =>
  response.end(JSON.stringify({ result: { found: [{ id, cursor: '0a0b0c0d' }], hasMore } }))

it('connect() retries the request for a page of find() results after a broken connection and a 502 response', async () => {
  const url = await gateway(
    page('a', true),
    (response) => response.destroy(),
    (response) => response.writeHead(502).end(),
    page('b', false),
  )
  const ids: string[] = []

  for await (const { id } of connect<typeof app>(url).card.find('byText')) ids.push(id)

  expect(ids).toEqual(['a', 'b'])
})

it('aborting the signal passed to connect() rejects calls that are in flight, waiting to retry, or made afterward', async () => {
  let onRefused!: () => void
  const refused = new Promise<void>((resolve) => (onRefused = resolve))
  const url = await gateway(
    (response) => response.writeHead(503, { 'retry-after': '30' }).end(onRefused),
    page('a', false),
  )
  const stop = new AbortController()
  const client = connect<typeof app>(url, { signal: stop.signal })
  const call = () =>
    client
      .card('a')
      .get()
      .catch((reason: unknown) => reason)
  const find = () =>
    client.card
      .find('byText')
      [Symbol.asyncIterator]()
      .next()
      .catch((reason: unknown) => reason)
  const pausing = call()
  await refused
  await find()
  const open = [call(), find()]

  stop.abort('closed')

  expect(await Promise.all([pausing, ...open, call(), find()])).toEqual(Array(5).fill('closed'))
})

const badGateway = (response: ServerResponse) => response.writeHead(502).end()

it.each([
  ['replies with 502', Array<typeof badGateway>(1_000).fill(badGateway)],
  ['does not reply', []],
])(
  'list(), find() and stream() on a connect() client stop at their timeout or abort signal while the proxy %s',
  async (_, steps) => {
    const cards = connect<typeof app>(await gateway(...steps)).card
    const read = (options: { timeout?: number; signal?: AbortSignal }) =>
      Promise.all(
        [
          cards.list(options),
          cards.find('byText', [], options),
          cards.stream('a', 'edits', options),
          cards.stream('a', 'edits', { ...options, as: { id: 'ann' } }),
        ].map((each) => all<unknown>(each).catch((error: unknown) => error)),
      )
    const stop = new AbortController()
    const { signal } = stop
    setTimeout(() => stop.abort(), 50)

    const [timedOut, aborted] = await Promise.all([read({ timeout: 50 }), read({ signal })])

    const code = 'UNREACHABLE'
    expect(timedOut).toMatchObject([{ code }, { code }, { code }, { code: 'CALL_TIMED_OUT' }])
    expect(aborted).toEqual([signal.reason, signal.reason, [], []])
  },
)

it('during an outage, stream() rejects with UNREACHABLE if its abort signal times out', async () => {
  const stop = new AbortController()
  const url = await gateway(badGateway, () => stop.abort(new DOMException('', 'TimeoutError')))
  const edits = connect<typeof app>(url).card.stream('a', 'edits', { signal: stop.signal })
  await expect(all(edits)).rejects.toMatchObject({ code: 'UNREACHABLE' })
})

it('stream() on a connect() client accepts a polyfilled AbortSignal', async () => {
  const url = await gateway((response) => response.end('{ "result": { "entries": [] } }'))
  const signal = Object.assign(new EventTarget(), { aborted: false }) as AbortSignal
  expect(await all(connect<typeof app>(url).card.stream('a', 'edits', { signal }))).toEqual([])
})

it.each(['http', 'websocket'] as const)(
  'a connect() client over %s refuses the option { as: undefined } without a request',
  async (transport) => {
    const { card: cards } = connect<typeof app>(await gateway(), { transport })
    const options = { as: undefined }

    for (const result of [cards('a', options).get(), all(cards.stream('a', 'edits', options))])
      await expect(result).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  },
)

it('list() on a connect() client refuses the option as, which would apply no access rule', async () => {
  const ids = connect<typeof app>(await gateway()).card.list({ as: { id: 'eve' } } as never)
  await expect(all(ids)).rejects.toThrow('as is not an option')
})

it('a connect() client works as a Fastify decorator, even with an entity type named "getter"', async () => {
  const reply = (response: ServerResponse) =>
    response.end(JSON.stringify({ result: response.req.url }))
  const client = connect<{ entities: Record<'card' | 'getter', typeof card> }>(
    await gateway(reply, reply),
  )

  const shop = Fastify().decorate<object>('shop', client).getDecorator<typeof client>('shop')

  expect(await shop.card('1').get()).toContain('/card/1/get')
  expect(await shop.getter('2').get()).toContain('/getter/2/get')
  expect(Object.keys(shop.getter)).toEqual(['list', 'stream', 'find', 'watch'])
})
