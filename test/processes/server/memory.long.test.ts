/** Real nodes with a heap of 128 MB. */
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from 'troupe/client'
import { describe, expect, it, onTestFinished } from 'vitest'
import { root } from '../../repo/repository.ts'
import { range } from '../../troupe/app/watched-store.ts'
import { program } from '../support/troupe-command.ts'

const APP = `import { defineApp, entity } from 'troupe'
let open
const gate = new Promise((resolve) => (open = resolve))
const doc = entity('doc', {
  state: '',
  methodTimeout: '5m',
  methods: {
    fill: (self) => void (self.state = self.id.padEnd(100_000, '.')),
    wait: (self, text) => gate.then(() => void (self.state = text)),
    post: (self) => self.send(doc, 'sink-' + self.id).wait(self.id.padEnd(60_000, '.')),
    ping: () => 'pong',
  },
  queries: { text: (self) => self.state },
})
export default defineApp({
  name: 'docs',
  entities: { doc },
  settings: { cluster: { acceptablePauseMs: 60_000 } },
  http: ({ client }) => ({ url }, response) => {
    if (url === '/newsletter') for (let i = 0; i < 350; i++) client.doc('mailer').wait(String(i).padEnd(25_000, '.')).catch(() => {})
    response.end()
  },
})
process.on('SIGUSR2', open)`
const token = 'the-token-of-the-tests'

async function inParallel(count: number, act: (id: string) => Promise<unknown>) {
  const ids = range(count).values()
  await Promise.all(
    range(16).map(async () => {
      for (const id of ids) await act(`${id}`)
    }),
  )
}

describe('a node with a 128 MB heap', () => {
  async function serve() {
    const folder = mkdtempSync(join(tmpdir(), 'troupe-memory-'))
    writeFileSync(join(folder, 'app.mjs'), APP)
    symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
    const command = [
      process.execPath,
      join(root, 'packages/troupe/bin/troupe.js'),
      'start',
      'app.mjs',
      '--store',
      'data',
      '--host',
      '127.0.0.1',
      '--port',
      '0',
    ]
    const server = program(folder, command, {
      TROUPE_TOKEN: token,
      NODE_OPTIONS: '--max-old-space-size=128',
    })
    onTestFinished(async () => {
      await server.stop('SIGKILL')
      rmSync(folder, { recursive: true })
    })
    const url = `http://127.0.0.1:${JSON.parse(await server.line('node is ready')).port}`
    // oxlint-disable-next-line typescript/no-explicit-any -- the app is text
    const { doc } = connect(url, { token }) as any
    const unrelated = async () => [
      (await fetch(url)).status,
      await doc('other', { timeout: '20s' }).ping(),
    ]
    /** Fails as soon as the node has ended. */
    const survives = (work: Promise<unknown>) =>
      Promise.race([
        work,
        server.ended.then(({ output }) => Promise.reject(new Error(output.slice(-4_000)))),
      ])
    return { url, doc, unrelated, survives, open: () => process.kill(server.pid!, 'SIGUSR2') }
  }

  it('rejects some watches with TOO_MANY_SUBSCRIPTIONS when clients watch 120 MB of entity state', async () => {
    const { doc, unrelated, survives } = await serve()
    await survives(inParallel(1_200, (id) => doc(id).fill()))
    const stop = new AbortController()
    onTestFinished(() => stop.abort())
    const watch = (id: string) =>
      doc
        .watch(id, { signal: stop.signal })
        .text()
        [Symbol.asyncIterator]()
        .next()
        .then(
          () => 'watched',
          ({ code }: { code: string }) => code,
        )
    const outcomes: string[] = []
    await survives(inParallel(1_200, async (id) => outcomes.push(await watch(id))))

    expect(new Set(outcomes)).toEqual(new Set(['watched', 'TOO_MANY_SUBSCRIPTIONS']))
    expect(outcomes.indexOf('TOO_MANY_SUBSCRIPTIONS')).toBeGreaterThan(400)
    expect([await watch('0'), ...(await unrelated())]).toEqual(['watched', 200, 'pong'])
  })

  it('ends some watches with TOO_MANY_SUBSCRIPTIONS when the watched states grow to 120 MB in total', async () => {
    const { doc, unrelated, survives } = await serve()
    const stop = new AbortController()
    onTestFinished(() => stop.abort())
    const outcomes: Promise<unknown>[] = []
    await inParallel(1_200, async (id) => {
      const values = doc.watch(id, { signal: stop.signal }).text()[Symbol.asyncIterator]()
      await values.next()
      outcomes.push(
        values.next().then(
          () => 'watched',
          ({ code }: { code: string }) => code,
        ),
      )
    })
    await survives(inParallel(1_200, (id) => doc(id).fill()))

    expect(new Set(await Promise.all(outcomes))).toEqual(
      new Set(['watched', 'TOO_MANY_SUBSCRIPTIONS']),
    )
    expect(await unrelated()).toEqual([200, 'pong'])
  })

  it('survives a flood of large requests, and replies to each with status 200 or 429', async () => {
    const { url, unrelated, survives, open } = await serve()
    await fetch(`${url}/newsletter`)
    expect(await unrelated()).toEqual([200, 'pong'])

    // These characters take two bytes each, which the estimates do not see.
    const request = {
      method: 'POST',
      headers: { authorization: `Bearer ${token}` },
      body: JSON.stringify(['ж'.repeat(100_000)]),
    }
    const calls: Promise<number>[] = []
    while ((await fetch(url)).status === 200)
      calls.push(
        fetch(`${url}/_troupe/entities/doc/${calls.length}/wait`, request).then(
          ({ status }) => status,
          () => 0,
        ),
      )
    open()
    await survives(Promise.all(calls))

    expect((await Promise.all(calls)).filter((status) => status !== 200 && status !== 429)).toEqual(
      [],
    )
    await expect.poll(unrelated, { timeout: 30_000 }).toEqual([200, 'pong'])
  })

  it('stays responsive while its entities have 120 MB of undelivered sends', async () => {
    const { doc, unrelated, survives } = await serve()
    await survives(inParallel(2_000, (id) => doc(id).post()))

    expect(await unrelated()).toEqual([200, 'pong'])
  })
})
