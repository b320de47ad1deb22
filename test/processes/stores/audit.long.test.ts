import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { start } from 'troupe'
import { expect, it, onTestFinished, vi } from 'vitest'
import { audited, countLarge, ordersAbove, placeOrders } from '../../troupe/app/audited-orders.ts'
import { complaints } from '../../troupe/app/watched-store.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { troupeStart } from '../support/troupe-command.ts'

const programs = postgresPrograms()
const SOON = { timeout: 90_000, interval: 20 }

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-audit-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

async function newStore(kind: string): Promise<string> {
  if (kind !== 'PostgreSQL') return newFolder()
  const server = await startPostgres(programs!)
  onTestFinished(() => server.stop())
  return server.url
}

it.skipIf(programs === undefined).each(['a folder', 'PostgreSQL'])(
  'on %s, an audit resumes at its position after a restart',
  { timeout: 240_000 },
  async (kind) => {
    const options = { store: await newStore(kind), logger: complaints().logger }
    {
      await using node = await start(ordersAbove(1_000), options)
      await placeOrders(node.client, 1_000)
    }
    const [first, second]: [number[], number[]] = [[], []]
    // A slow first page makes the pause after it so long that the position is stored before the second page.
    const slowly = (cents: number) => {
      if (first.push(cents) === 1)
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_700)
    }
    {
      await using node = await start(ordersAbove(0, slowly), options)
      await vi.waitFor(() => expect(audited([node], 'checked_total')).toBeGreaterThan(256), SOON)
    }

    const noting = ordersAbove(0, (cents) => second.push(cents))
    await using node = await start(noting, options)
    await vi.waitFor(() => expect(second).not.toEqual([]), SOON)
    expect(first.slice(0, 256)).not.toContain(second[0])
    await vi.waitFor(() => expect(audited([node], 'pending')).toBe(0), SOON)
    expect(await countLarge(node.client)).toEqual([1_000, 1_000])
    expect(audited([node], 'checked_total')).toBe(1_000)
  },
)

const APP = `import { defineApp, entity } from 'troupe'
const tags = () => [process.env['ORDER_TAG']!]
const order = entity('order', { state: 0, tags, methods: { place: (self) => void self.state++ } })
export default defineApp({ name: 'shop', entities: { order } })`

it(
  'under troupe start, a node with the same code causes no audit, and one with another variable does',
  { timeout: 240_000 },
  async () => {
    const folder = newFolder()
    writeFileSync(join(folder, 'app.ts'), APP)
    writeFileSync(join(folder, 'package-lock.json'), '{}')
    const token = 'the-token-of-the-audit-test'
    const startWith = (ORDER_TAG: string) =>
      troupeStart(folder, { ORDER_TAG, TROUPE_TOKEN: token, TROUPE_ADVERTISED_HOST: '127.0.0.1' })
    await using oldest = await startWith('old')
    const headers = { authorization: `Bearer ${token}` }
    const metric = async (name: string) => {
      const text = await (await fetch(`${oldest.url}/_troupe/metrics`, { headers })).text()
      return Number(new RegExp(`^troupe_app_audit_${name}\\S* (\\d+)`, 'm').exec(text)?.[1])
    }
    const checked = async () => {
      await sleep(1_000)
      await vi.waitFor(async () => expect(await metric('pending')).toBe(0), SOON)
      return await metric('checked_total')
    }
    await checked()
    await (oldest.client as never as { order(id: string): { place(): Promise<void> } })
      .order('o1')
      .place()

    await using _same = await startWith('old')
    expect(await checked()).toBe(0)
    await using _other = await startWith('new')
    expect(await checked()).toBe(1)
  },
)
