import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from 'troupe/client'
import { expect, it, onTestFinished } from 'vitest'
import { all } from '../../troupe/app/conformance/backend.ts'
import { ids, type shop } from '../../troupe/app/conformance/indexes.ts'
import { sampleFolder, troupeDev } from '../support/troupe-command.ts'

it('under troupe dev, a connect() client can query a new index with find() right after startup', async () => {
  const folder = sampleFolder()
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(
    join(folder, 'app.ts'),
    `import { defineApp, entity } from 'troupe'
    const order = entity('order', {
      state: { customer: '', status: 'new', placedAt: 0 },
      methods: { set: (self, change) => void Object.assign(self.state, change) },
      indexes: { open: (state) => [new Date(state.placedAt), state.customer] },
    })
    export default defineApp({ name: 'shop', entities: { order } })`,
  )
  await using dev = await troupeDev(folder)
  const { order } = connect<typeof shop>(dev.url)
  expect(await ids(order.find('open'))).toEqual([])
  const customer = '\0&=+ %é\u001B'
  for (const placedAt of [1, 2, 3])
    await order(`../${placedAt}`).set({ customer, placedAt, note: 1n })

  const [last] = await all(order.find('open', [], { reverse: true, to: new Date(3) }))
  expect(last).toMatchObject({ id: '../2', state: { customer, placedAt: 2, note: 1n } })
  expect(await ids(order.find('open', [], { reverse: true, after: last?.cursor }))).toEqual([
    '../1',
  ])
  expect(await ids(order.find('open', [new Date(3), customer] as never))).toEqual(['../3'])
  for (const [status, code, query] of [
    [404, 'UNKNOWN_INDEX', 'index=none'],
    [400, 'BAD_REQUEST', 'index=open&from=a'],
    [400, 'INVALID_KEY', 'index=open&prefix=[{}]'],
    [400, 'INVALID_CURSOR', `index=open&after=${last?.cursor}`],
  ]) {
    const response = await fetch(`${dev.url}/_troupe/find/order?${query}`)
    expect([response.status, await response.json()]).toMatchObject([status, { error: { code } }])
  }

  const { output } = await dev.run('inspect', 'order', '../1')
  expect(output).toMatch(/index open +\[ 1970-01-01T00:00:00.001Z, '\\x00&=\+ %é\\x1B' \]/)
  const status = async () => (await dev.run('status')).output
  await expect.poll(status, { timeout: 30_000 }).toMatch(/order\.open +complete/)
  const metrics = async () => await (await fetch(`${dev.url}/_troupe/metrics`)).text()
  await expect
    .poll(metrics, { timeout: 30_000 })
    .toMatch(/troupe_app_index_complete\{.*index="open".*\} 1/)
})
