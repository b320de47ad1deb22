import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'troupe/client'
import { describe, expect, it, onTestFinished } from 'vitest'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { troupe, troupeDev, troupeStart } from '../support/troupe-command.ts'

// oxlint-disable-next-line typescript/no-explicit-any -- each release has other types
type Any = any

const programs = postgresPrograms()
const TOKEN = 'a-token-of-sixteen-characters'

function scratch(): string {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-changed-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

const source = (field: string, options = '', row = 'fee') => `
  import { defineApp, entity } from 'troupe'
  const wallet = entity('wallet', {
    state: { ${field}: 0 },
    collections: { holds: { ${row}: 0 } },
    ${options}
    methods: {
      add: (self) => ++self.state.${field},
      hold: (self) => self.collection('holds').set('a', { ${row}: 1 }),
    },
  })
  export default defineApp({ name: 'shop', entities: { wallet } })`

function release(text: string): string {
  const folder = scratch()
  writeFileSync(join(folder, 'app.ts'), text)
  return folder
}

async function newStore(kind: string): Promise<string> {
  if (kind !== 'PostgreSQL') return scratch()
  const server = await startPostgres(programs!)
  onTestFinished(() => server.stop())
  return server.url
}

function startOn(store: string, folder: string, variables = {}): Promise<Any> {
  return troupeStart(folder, {
    TROUPE_STORE: store,
    TROUPE_TOKEN: TOKEN,
    TROUPE_ADVERTISED_HOST: '127.0.0.1',
    TROUPE_ACCEPTABLE_PAUSE_MS: '30000',
    ...variables,
  })
}

describe.skipIf(programs === undefined)('a changed app on real nodes', { timeout: 240_000 }, () => {
  it('is refused for a rename while the old nodes serve, and with storedAs has no failed call in a canary, a rollback and a deploy', async () => {
    const store = await newStore('PostgreSQL')
    const [v1, v2] = [source('cents'), source('balance', "storedAs: { balance: 'cents' },")].map(
      release,
    ) as [string, string]
    const nodes = await Promise.all([0, 1, 2].map(() => startOn(store, v1)))
    let front = nodes[0]
    let isDone = false
    const wrong: unknown[] = []
    const counts = Array.from({ length: 12 }, () => 0)
    const open = new Set<Promise<unknown>>()
    const load = counts.map(async (_, i) => {
      // oxlint-disable-next-line no-unmodified-loop-condition -- the test sets it
      for (; !isDone; await sleep(20)) {
        const call = front.client
          .wallet(`w${i}`)
          .add()
          .catch((error: unknown) => error)
        open.add(call)
        const result = await call
        open.delete(call)
        if (result !== ++counts[i]!) wrong.push({ i, result })
      }
    })
    async function replace(i: number, folder: string) {
      const [old, next] = [nodes[i], await startOn(store, folder)]
      front = nodes[i] = next
      await Promise.all(open)
      await old.stop()
    }

    await expect(startOn(store, release(source('balance')))).rejects.toThrow(
      "add storedAs: { balance: 'cents' }",
    )
    await replace(2, v2)
    await replace(2, v1)
    for (const folder of [v2, v1]) for (const i of [0, 1, 2]) await replace(i, folder)
    isDone = true
    await Promise.all(load)

    expect(wrong).toEqual([])
    expect(Math.min(...counts)).toBeGreaterThan(20)
    await Promise.all(nodes.map((node) => node.stop()))
  })

  it('is refused for a lower version while the higher one serves, and starts with an error once that has stopped', async () => {
    const store = await newStore('a folder')
    const v1 = release(source('cents'))
    await (await startOn(store, v1)).stop()
    const node = await startOn(
      store,
      release(source('cents', 'version: 2, migrate: (state) => state,')),
    )
    await node.client.wallet('ann').add()

    await expect(startOn(store, v1)).rejects.toThrow('the running nodes have version 2')
    expect(await node.client.wallet('ann').add()).toBe(2)
    await node.stop()

    const { output } = await (await startOn(store, v1)).stop()
    expect(output).toContain('the store has entities of a later version')
  })

  it('starts with the digest of its refusal, but not with another one or with the value for troupe dev', async () => {
    const store = await newStore('a folder')
    await (await startOn(store, release(source('y2030')))).stop()
    const [next, other] = [release(source('y2031')), release(source('y2032'))]
    const refusal = await startOn(store, next, { TROUPE_ACCEPT_CHANGES: 'all' }).catch(String)
    const accept = { TROUPE_ACCEPT_CHANGES: /TROUPE_ACCEPT_CHANGES=(\w+)/.exec(refusal)![1] }

    await expect(startOn(store, other, accept)).rejects.toThrow('y2030 is gone')
    expect(await (await startOn(store, next, accept)).stop()).toMatchObject({ code: 0 })
  })

  it.each([
    ['a folder', 'PostgreSQL'],
    ['PostgreSQL', 'a folder'],
  ])(
    'is refused by troupe check and by a start after an export from %s and an import into %s',
    async (from, to) => {
      const [first, second] = [await newStore(from), await newStore(to)]
      const [v1, renamed] = [release(source('cents')), release(source('balance'))]
      const node = await startOn(first, v1)
      await node.client.wallet('ann').add()
      await node.stop()
      const exported = await troupe(v1, ['export', '--store', first, '--out', 'all.jsonl']).ended
      expect(exported.output).toContain('Exported 1 entity ')
      expect(await troupe(v1, ['import', 'all.jsonl', '--store', second]).ended).toMatchObject({
        code: 0,
      })

      expect(await troupe(v1, ['check', '--store', second]).ended).toEqual({
        code: 0,
        output: 'Checked 1 entity: 0 findings.',
      })
      expect(await troupe(renamed, ['check', '--store', second]).ended).toMatchObject({
        code: 1,
        output: expect.stringMatching(
          /START_REFUSED wallet.cents\n.*storedAs: \{ balance: 'cents' \}/,
        ),
      })
      await expect(startOn(second, renamed)).rejects.toThrow('cents is gone')
    },
  )
})

it(
  'troupe dev asks only about a field that stored data has, and .env can end its questions',
  { timeout: 240_000 },
  async () => {
    const folder = release(source('cen', '', 'fe'))
    mkdirSync(join(folder, '.troupe'))
    await using dev = await troupeDev(folder, '--nodes', '1')
    const { wallet } = connect<Any>(dev.url) as Any
    const save = (text: string, file = 'app.ts') => writeFileSync(join(folder, file), text)

    save(source('cents', '', 'fe'))
    await dev.ready()
    await wallet('ann').add()
    save(source('cents'))
    await dev.ready()
    await wallet('ann').hold()
    save(source('balance', '', 'charge'))

    expect(await dev.line('would misread')).toMatch(
      /cents is gone.*holds.fee is gone.*=all to .env/,
    )
    expect(await wallet('ann').add()).toBe(2)
    save('TROUPE_ACCEPT_CHANGES=all\n', '.env')
    await dev.ready()
    expect(await wallet('ann').add()).toBe(1)
  },
)
