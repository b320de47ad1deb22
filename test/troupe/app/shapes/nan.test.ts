import { describe, expect, it } from 'vitest'
import { type Any, release, run, storedText, storeWith } from './releases.ts'

const NAN = { $type: 'number', value: 'NaN' }
const methods = {
  forward: (self: Any, fields: object) => self.send('wallet', 'bob').set(fields),
  async touchRow(self: Any, key: string, field: string) {
    const row = await self.collection('holds').get('a')
    self.collection('holds').set(key, field ? { ...row, [field]: row.visits + row[field] } : row)
  },
}
const app = release(
  { cents: 0, visits: 0 },
  { collections: { holds: {} }, streams: { log: {} }, methods },
)

describe('a new NaN', () => {
  it.each([
    ['set', [{ lines: [{ fee: NaN }] }], 'the state of wallet|ann would hold NaN at lines[0].fee'],
    ['put', ['holds', { fee: NaN }], 'the value for holds of wallet|ann would hold NaN at fee'],
    ['append', ['log', NaN], 'the value for log of wallet|ann would hold NaN, so'],
    ['forward', [{ cents: NaN }], 'a send to wallet.set would hold NaN at [0].cents'],
  ])('fails %s, and names its place', async (method, args, text) => {
    await using t = await run(app)

    await expect(t.client.wallet('ann')[method](...args)).rejects.toMatchObject({
      code: 'INVALID_VALUE',
      message: expect.stringContaining(text),
    })
  })

  it('is not seen in text that looks like one', async () => {
    await using t = await run(app)

    await t.client.wallet('ann').set({ note: JSON.stringify(NAN), tagged: NAN })

    expect(await t.client.wallet('ann').get()).toMatchObject({ tagged: NAN })
  })
})

describe('a stored NaN', () => {
  it('leaves its state usable and repairable, and does not spread', async () => {
    await using t = await run(app, { store: await storeWith({ old: { cents: NAN, visits: 0 } }) })
    const old = t.client.wallet('old')

    await old.set({ visits: 1 })
    expect(await old.get()).toEqual({ cents: NaN, visits: 1 })
    await expect(old.set({ visits: NaN })).rejects.toThrow('NaN at visits')
    await old.set({ cents: 5 })
    expect(await old.get()).toEqual({ cents: 5, visits: 1 })
  })

  it('lets its row be changed and moved, and does not spread', async () => {
    const store = await storeWith()
    const write = store.write.bind(store)
    const withNaN = (bytes: Uint8Array) =>
      Buffer.from(String(Buffer.from(bytes)).replace('"old"', JSON.stringify(NAN)))
    store.write = (each) =>
      write({
        ...each,
        rows: each.rows?.map((row) =>
          row.type === 'Put' ? { ...row, bytes: withNaN(row.bytes) } : row,
        ),
      })
    await using t = await run(app, { store })
    const ann = t.client.wallet('ann')
    await ann.put('holds', { cents: 'old', visits: 1 })
    await t.restart()

    await ann.touchRow('a', 'visits')
    await ann.touchRow('b', '')

    expect(await ann.row('holds')).toEqual({ cents: NaN, visits: 2 })
    await expect(ann.touchRow('a', 'missing')).rejects.toThrow('NaN at missing')
  })

  it('does not keep a stored send from being applied', async () => {
    const store = await storeWith()
    const send = {
      type: 'wallet',
      id: 'bob',
      callId: 'c1',
      method: 'set',
      args: JSON.stringify([{ cents: NAN }]),
      dueAt: 1,
    }
    const bytes = Buffer.from(
      JSON.stringify({ troupe: 1, absent: {}, outbox: [send], state: { cents: 0, visits: 0 } }),
    )
    const head = {
      id: 'wallet|ann',
      epoch: 0,
      after: 0,
      forgetUpTo: 0,
      tags: ['wallet'],
      events: [],
    }
    await store.write({ ...head, dueAt: 1, state: { bytes, version: 1 } })
    await using t = await run(app, { store })

    await t.settled()

    expect(await t.client.wallet('bob').get()).toEqual({ cents: NaN, visits: 0 })
    expect(await storedText(store, 'wallet|ann')).not.toContain('outbox')
  })
})
