/** A real node with a heap of 256 MB, whose queues are all full at once. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { postgresPool } from '../support/postgres-pool.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { POLL } from '../support/runtime-process.ts'
import { troupeStart } from '../support/troupe-command.ts'

const APP = `import { setImmediate } from 'node:timers/promises'
import { defineApp, EntityType, request } from 'troupe'
import { DurableState, Effect } from 'troupe/persistence'
const counter = EntityType.create('counter', ({ id, epoch }) => DurableState.behavior({
  id: 'counter|' + id, epoch, empty: 0, pipelining: true,
  onCommand: (count, { type, replyTo }) => type === 'Add' ? Effect.persist(count + 1) : Effect.reply(replyTo, count),
}))
export default defineApp({
  name: 'flood',
  entities: { counter },
  // Nobody is evicted, so the queues stay full.
  settings: { cluster: { acceptablePauseMs: 90_000 } },
  http: ({ client, cluster }) => async ({ url }, response) => {
    const [, action, first, second] = url.split('/')
    if (action === 'get') return response.end(String(await request(client.counter(first), { type: 'Get' }, { attempts: 5 })))
    for (let n = 0; n < Number(first); n++) {
      client.counter('c' + (n % 60)).tell({ type: 'Add', text: Buffer.alloc(Number(second), 'x').toString() })
      if (n % 2_000 === 0) await setImmediate()
    }
    response.end(JSON.stringify(Object.fromEntries(cluster.metrics.dropped)))
  },
})`
const programs = postgresPrograms()

it.skipIf(programs === undefined)(
  'survives a flood of small and large tells with two silent peers, while its store hangs and then is down',
  { timeout: 400_000 },
  async () => {
    const server = await startPostgres(programs!)
    onTestFinished(() => server.stop())
    const folder = mkdtempSync(join(tmpdir(), 'troupe-flood-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    writeFileSync(join(folder, 'app.ts'), APP)
    async function start() {
      const variables = {
        TROUPE_STORE: server.url,
        TROUPE_ADVERTISED_HOST: '127.0.0.1',
        NODE_OPTIONS: '--max-old-space-size=256',
      }
      const node = await troupeStart(folder, variables)
      onTestFinished(async () => void (await node.stop('SIGKILL')))
      return node
    }
    const [node, ...peers] = [await start(), await start(), await start()]
    /** Names the cause if the node has died. Its output ends a moment after its sockets. */
    async function explain(cause: unknown): Promise<never> {
      const end = await Promise.race([node.ended, sleep(10_000, undefined, { ref: false })])
      if (end === undefined) throw cause
      const lines = end.output.split('\n').map((line) => line.slice(0, 300))
      throw new Error(`the node has died:\n${lines.slice(-60).join('\n')}`, { cause })
    }
    const get = (path: string) =>
      fetch(node.url + path)
        .then((response) => response.text())
        .catch(explain)
    for (let id = 0; id < 60; id++) expect(await get(`/get/c${id}`)).toBe('0')
    const pool = postgresPool(server.url)
    const lock = await pool.connect()
    lock.on('error', () => {})

    await lock.query('begin; lock table troupe.entities')
    for (const peer of peers) process.kill(peer.pid!, 'SIGSTOP')
    await get('/flood/1200000/10')
    await get('/flood/400000/2000')
    await server.crash()
    lock.release(true)
    await pool.end()
    const dropped = JSON.parse(await get('/flood/600000/2000'))

    expect(dropped).toMatchObject({ LinkQueueFull: expect.any(Number) })
    expect((await fetch(`${node.url}/_troupe/alive`).catch(explain)).status).toBe(200)
    await server.restart()
    for (const peer of peers) process.kill(peer.pid!, 'SIGCONT')
    for (const id of ['c0', 'c1', 'c2'])
      await expect.poll(async () => Number(await get(`/get/${id}`)), POLL).toBeGreaterThan(0)
  },
)
