/** The clients in a real page, without the built-ins that Safari 17 lacks. */
import { build } from 'esbuild'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { defineApp, entity, serveEdge, serveLive, start } from 'troupe'
import { expect, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import { Margins, salesOf, tills } from '../../troupe/edge/tills.ts'
import { chromiumPath, launchChromium } from '../support/chromium.ts'

const inbox = entity('inbox', {
  state: 'first',
  schemas: { reverse: [z.instanceof(Uint8Array)] },
  methods: { reverse: (_, bytes: Uint8Array) => bytes.toReversed().buffer },
  queries: { latest: (self) => self.state },
  access: { reverse: () => true, latest: (self) => self.caller.id === self.id },
})
const app = defineApp({
  name: 'tills',
  entities: { inbox },
  edge: tills().edge!,
  authenticate: ({ token }) => ({ id: token }),
})

const REMOVE_BUILT_INS = `
  for (const name of Object.getOwnPropertyNames(Iterator.prototype)) delete Iterator.prototype[name]
  delete Uint8Array.prototype.toBase64, delete Uint8Array.fromBase64, delete JSON.isRawJSON, delete AbortSignal.any
  delete Promise.withResolvers, delete Promise.try, delete Object.groupBy, delete Map.groupBy, delete Error.isError
  delete Map.prototype.getOrInsert, delete Map.prototype.getOrInsertComputed, delete window.Iterator, delete window.Temporal`
const PAGE = `
  import { connect } from 'troupe/client'
  import { GCounterKey, LWWRegisterKey, openEdge } from 'troupe/edge'
  const Margins = LWWRegisterKey.create('margins')
  const until = async (holds) => { while (!holds()) await new Promise((resolve) => setTimeout(resolve, 20)) }
  let user = 'ann'
  const token = async () => user
  const client = connect(location.origin, { userToken: token })
  const bytes = [...new Uint8Array(await client.inbox('ann').reverse(Uint8Array.of(1, 2, 254, 255)))]
  const lines = []
  void (async () => { for await (const line of client.inbox.watch('ann').latest()) lines.push(line) })().catch(({ code }) => lines.push(code))
  const edge = await openEdge(location.origin, { storage: 'till', token, onError() {} })
  const margins = []
  edge.subscribe(Margins, ({ value }) => margins.push(value.value), { onDeleted: () => margins.push('gone') })
  const Sales = GCounterKey.create('sales/ann')
  edge.subscribe(Sales)
  await edge.update(Sales, (sales) => sales.increment())
  await edge.whenSynced()
  const sold = edge.read(Sales).value
  await until(() => lines.length > 0)
  user = 'bob'
  await until(() => lines.length > 1 && margins.length > 1)
  await edge.close()
  const reloaded = await openEdge(location.origin, { storage: 'till', offline: true })
  reloaded.subscribe(Margins)
  console.log(JSON.stringify({ bytes, sold, lines, margins, isStored: reloaded.read(Margins) !== undefined }))`

it.skipIf(chromiumPath === undefined)(
  'a page sends bytes, counts, and notices the next user',
  async () => {
    const store = mkdtempSync(join(tmpdir(), 'troupe-clients-'))
    onTestFinished(() => rmSync(store, { recursive: true }))
    const cluster = { host: '127.0.0.1', port: 0 }
    const node = await start(app, { store, cluster, logger: pino({ level: 'silent' }) })
    onTestFinished(() => node.stop())
    await node.data.update(Margins, (margins) => margins.set('12 %'))
    const stdin = { contents: PAGE, resolveDir: import.meta.dirname }
    const { outputFiles } = await build({ stdin, bundle: true, format: 'esm', write: false })
    const html = `<meta charset="utf-8"><script>${REMOVE_BUILT_INS}</script><script type="module">${outputFiles[0]!.text}</script>`
    const server = createServer((_, response) =>
      response.setHeader('content-type', 'text/html').end(html),
    )
    serveEdge(node, server)
    serveLive(node, server)
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void server.close())
    await using browser = await launchChromium()
    const page = await browser.newPage()
    const printed = new Promise<string>((resolve, reject) => {
      page.on('console', (message) => resolve(message.text()))
      // Vitest's reporter fails on the stack of a page.
      page.on('pageerror', ({ message }) => reject(new Error(message)))
    })

    await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)

    expect(JSON.parse(await printed)).toEqual({
      bytes: [255, 254, 2, 1],
      sold: 1,
      lines: ['first', 'UNAUTHENTICATED'],
      margins: ['12 %', 'gone'],
      isStored: false,
    })
    expect(node.data.read(salesOf('ann'))?.value).toBe(1)
  },
)
