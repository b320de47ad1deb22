import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { troupeStart } from '../../processes/support/troupe-command.ts'
import { countLarge, type Orders, placeOrders } from '../../troupe/app/audited-orders.ts'
import { checkoutOf, RELEASE } from './releases.ts'

const APP = `import { defineApp, entity } from 'troupe'
const isLarge = (cents: number) => cents > Number(process.env['LARGE_ABOVE'])
const order = entity('order', {
  state: 0,
  indexes: { large: (cents) => (isLarge(cents) ? [cents] : undefined) },
  tags: (cents) => (isLarge(cents) ? ['large'] : []),
  methods: { place: (self, cents: number) => void (self.state = cents) },
})
export default defineApp({ name: 'shop', entities: { order } })`
const TOKEN = 'the-token-of-the-audit-test'
const SOON = { timeout: 90_000, interval: 200 }

it(
  `renews what a canary of ${RELEASE} has written, which ignores the audit's requests and record`,
  { timeout: 300_000 },
  async () => {
    const folder = mkdtempSync(join(tmpdir(), 'troupe-audit-'))
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
    writeFileSync(join(folder, 'app.ts'), APP)
    writeFileSync(join(folder, 'package-lock.json'), '{}')
    const start = async (LARGE_ABOVE: string, checkout?: string) => {
      const variables = { LARGE_ABOVE, TROUPE_TOKEN: TOKEN, TROUPE_ADVERTISED_HOST: '127.0.0.1' }
      const node = await troupeStart(folder, variables, checkout)
      return { ...node, orders: node.client as unknown as Orders }
    }
    const expectQuietEnd = async (node: Awaited<ReturnType<typeof start>>) => {
      const { code, output } = await node.stop()
      expect([code, output.match(/.*("level":[56]0|\$troupe).*/g)]).toEqual([0, null])
    }

    await using own = await start('90')
    await using canary = await start('0', checkoutOf(RELEASE))
    await placeOrders(canary.orders, 100)
    expect((await countLarge(own.orders))[0]).toBeGreaterThan(10)
    await using joiner = await start('90')
    await vi.waitFor(async () => {
      const headers = { authorization: `Bearer ${TOKEN}` }
      const response = await fetch(`${own.url}/_troupe/metrics`, { headers })
      expect(await response.text()).toMatch(/^troupe_app_audit_failures_total\S* [1-9]/m)
    }, SOON)
    await expectQuietEnd(canary)
    await vi.waitFor(async () => expect(await countLarge(own.orders)).toEqual([10, 10]), SOON)

    await Promise.all([own.stop(), joiner.stop()])
    await using rolledBack = await start('90', checkoutOf(RELEASE))
    expect(await countLarge(rolledBack.orders)).toEqual([10, 10])
    await expectQuietEnd(rolledBack)
  },
)
