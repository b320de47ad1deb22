import type { RowChange } from '@troupe/persistence'
import { expect, it } from 'vitest'
import { FakeStore, forSeeds, START } from '../machines.test-support.ts'
import { EXPIRIES, ReceiptRows } from './receipt-rows.ts'
import type { Receipt } from './receipt.ts'

const IDS = ['a', 'a/1', 'b', 'é\0', '\uD800', '\uD801', '~', 'x'.repeat(2_000)]

it('ReceiptRows returns the latest receipt of a call id, even while writes are in flight', () => {
  forSeeds(8, (dice) => {
    const [store, model, rows] = [
      new FakeStore(),
      new Map<string, Receipt>(),
      new ReceiptRows(undefined),
    ]
    let [now, inFlight]: [number, RowChange[]] = [START, []]
    const advance = (): void => {
      store.apply({ rows: inFlight })
      rows.written()
      rows.write((inFlight = []))
    }
    const replace = (id: string): void => {
      const keys = rows.knows(id) ? [] : rows.lookUp([id])
      rows.found(
        keys,
        keys.map((key) => store.rows.get(key)),
      )
      expect(rows.get(id)).toEqual(model.get(id))
      model.set(id, { id, until: now + dice.below(50), value: String(now) })
      rows.put(model.get(id) as Receipt)
      if (dice.oneIn(2)) rows.forget(id)
    }
    const sweep = (): void => {
      advance()
      advance()
      expect(store.rows.size).toBe(2 * model.size)
      for (let page = store.range(EXPIRIES); (rows.earliest ?? now) < now; page = page.slice(3))
        rows.sweep(page.slice(0, 3), page.length < 3, now)
      for (const { id, until } of model.values()) if (until < now) model.delete(id)
      expect(rows.earliest === undefined).toBe(model.size === 0)
    }
    for (let i = 0; i < 150; i++)
      dice.run([5, () => replace(dice.pick(IDS))], [3, advance], [2, () => (now += 10)], [1, sweep])

    now += 50
    sweep()
    sweep()
    expect(store.rows.size).toBe(0)
  })
})

it('ReceiptRows.sweep returns at most 32 receipts for the callers to confirm as still needed', () => {
  const [store, rows] = [new FakeStore(), new ReceiptRows(undefined)]
  const changes: RowChange[] = []
  for (let i = 0; i < 40; i++)
    rows.put({ id: `r${i}`, until: 0, value: '1', holder: 'h', checkAt: START + i })
  rows.write(changes)
  store.apply({ rows: changes.splice(0) })
  rows.written()

  expect(rows.sweep(store.range(EXPIRIES), true, START + 99)).toEqual(
    Array.from({ length: 32 }, (_, i) => `r${i}`),
  )
  rows.write(changes)
  expect([changes, rows.earliest]).toEqual([[], START + 32])
})

it(
  'ReceiptRows skips the store lookup only for call ids that have no receipt',
  { tags: 'long' },
  () => {
    let skipped = 0
    forSeeds(Number(process.env['TROUPE_SEEDS'] ?? 20), (dice) => {
      const [store, model] = [new FakeStore(), new Map<string, number>()]
      let [rows, now, inFlight] = [new ReceiptRows(undefined), START, [] as RowChange[]]
      const advance = () => {
        store.apply({ rows: inFlight })
        rows.written()
        rows.write((inFlight = []))
      }
      const call = (id: string) => {
        const keys = rows.knows(id) ? [] : rows.lookUp([id])
        if (keys.length === 0 && !model.has(id) && now > START + 100) skipped++
        rows.found(
          keys,
          keys.map((key) => store.rows.get(key)),
        )
        const unscanned = rows.nextScan()
        const page = unscanned && store.range(unscanned).slice(0, 15)
        if (page) rows.scanned(page, page.length < 15)
        expect(rows.get(id)?.until, id).toBe(model.get(id))
        model.set(id, now + dice.below(100))
        rows.put({ id, until: model.get(id)!, value: '1' })
        rows.forget(id)
      }
      const flushed = (step: () => unknown) => () => [advance(), advance(), step()]
      const sweep = () => {
        rows.sweep(store.range(EXPIRIES), true, (now += 10))
        for (const [id, until] of model) if (until < now) model.delete(id)
      }
      for (let i = 0; i < 600; i++)
        dice.run(
          [100, () => call(dice.pick(IDS) + dice.below(15))],
          [20, advance],
          [8, flushed(sweep)],
          [1, flushed(() => (rows = new ReceiptRows(rows.earliest)))],
        )
    })
    expect(skipped).toBeGreaterThan(1_000)
  },
)

it('ReceiptRows frees its in-memory filter of call ids after most receipts have expired', () => {
  const [store, rows, changes] = [new FakeStore(), new ReceiptRows(undefined), [] as RowChange[]]
  for (let i = 0; i < 5_000; i++) rows.put({ id: `r${i}`, until: START + i, value: '1' })
  expect(rows.bytes).toBeGreaterThan(15_000)
  for (const now of [START + 4_000, START + 4_001]) {
    rows.write(changes)
    store.apply({ rows: changes.splice(0) })
    rows.written()
    rows.sweep(store.range(EXPIRIES), true, now)
  }
  expect([rows.bytes, rows.knows('r4500')]).toEqual([0, false])
})
