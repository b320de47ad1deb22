/** A real node with a heap of 256 MB, whose durable keys grow until it refuses more. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { troupeStart } from '../support/troupe-command.ts'

const APP = `import { defineApp, LWWMapKey, writeMajority } from 'troupe'
const Pages = (n) => LWWMapKey.create('pages/' + (n % 2 === 0 ? 'shared' : n))
export default defineApp({
  name: 'site',
  durableKeys: ['pages/*'],
  http: ({ data }) => async ({ url }, response) => {
    if (url === '/count') return response.end(String(data.keys().filter((name) => name.startsWith('pages/'))
      .reduce((sum, name) => sum + data.read(LWWMapKey.create(name)).size, 0)))
    let [next, confirmed, code] = [0, 0]
    const write = (n) => data.update(Pages(n), (pages) => pages.put('page-' + n, Buffer.alloc(50_000, 'x').toString()),
      { consistency: writeMajority() })
    await Promise.all(Array.from({ length: 64 }, async () => {
      while (code === undefined) await write(next++).then(() => confirmed++, (error) => (code = error.code))
    }))
    response.end(JSON.stringify({ confirmed, code }))
  },
})`

it(
  'refuses 64 writers before durable keys fill the heap, and the next node starts with all confirmed writes',
  { timeout: 200_000 },
  async () => {
    const folder = mkdtempSync(join(tmpdir(), 'troupe-full-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    writeFileSync(join(folder, 'app.ts'), APP)
    async function replyOfNewNode(path: string): Promise<unknown> {
      const node = await troupeStart(folder, {
        TROUPE_ADVERTISED_HOST: '127.0.0.1',
        NODE_OPTIONS: '--max-old-space-size=256',
      })
      try {
        return await (await fetch(node.url + path)).json()
      } finally {
        await node.stop('SIGKILL')
      }
    }
    const filled = (await replyOfNewNode('/fill')) as { confirmed: number; code: string }

    expect(filled.code).toBe('TOO_MANY_KEYS')
    expect(filled.confirmed).toBeGreaterThan(2_000)
    expect(await replyOfNewNode('/count')).toBe(filled.confirmed)
  },
)
