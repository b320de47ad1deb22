import type { RowChange } from '@troupe/persistence'
import { expect, it } from 'vitest'
import { FakeStore, forSeeds } from '../machines.test-support.ts'
import type { Reminder } from '../record.ts'
import {
  type Page,
  REMINDER_ROWS,
  reminderId,
  reminderKeys,
  Reminders,
  REMINDERS_MAX,
} from './reminders.ts'

const idOf = (key: string): string => reminderId({ name: 'r', key })

function set(
  reminders: Reminders,
  key: string,
  dueAt: number,
  fields: Partial<Reminder> = {},
): Reminder {
  const reminder = { name: 'r', key, callId: key, at: dueAt, dueAt, ...fields }
  reminders.set(idOf(key), reminder)
  return reminder
}

function commit(reminders: Reminders, store: FakeStore, mayUseRows = true): RowChange[] {
  const rows: RowChange[] = []
  store.apply({ ...reminders.write(mayUseRows, rows), rows })
  reminders.written()
  return rows
}

/** Reads a page now. The returned function hands it over, and returns its size. */
function fetchPage(reminders: Reminders, store: FakeStore, page: Page): () => number {
  const index = store.range(page).slice(0, page.limit)
  const values = reminderKeys(index).map((key) => store.rows.get(key))
  return () => (reminders.read(page, index, values), index.length)
}

function readAll(reminders: Reminders, store: FakeStore): void {
  for (let page; (page = reminders.nextPage());) fetchPage(reminders, store, page)()
}

/** Removes the reminder whose turn is next. */
function runNext(reminders: Reminders, store: FakeStore): string | undefined {
  for (let page; (page = reminders.pageFor(99, 'All'));) fetchPage(reminders, store, page)()
  const key = reminders.next(99)?.key
  if (key !== undefined) reminders.set(idOf(key), undefined)
  return key
}

function runAll(reminders: Reminders, store: FakeStore): string[] {
  const keys: string[] = []
  for (let key; (key = runNext(reminders, store));) keys.push(key)
  return keys
}

it(
  'Reminders orders reminders by due time, then by kind (one-off, repeating, retried), then by scheduling order',
  { tags: 'long' },
  () => {
    const kinds = [{}, {}, {}, { isRepeat: true }, { failures: 1 }] as const
    const rank = ({ dueAt, isRepeat, failures }: Reminder): number =>
      3 * dueAt + (failures ? 2 : isRepeat ? 1 : 0)
    forSeeds(40, (dice) => {
      const store = new FakeStore()
      let reminders = new Reminders({})
      let [model, stored] = [new Map<string, Reminder>(), new Map<string, Reminder>()]
      let handOver: (() => number) | undefined
      const inOrder = (): string[] =>
        [...model.values()].sort((a, b) => rank(a) - rank(b)).map(({ key }) => key)
      const change = (count: number, cancels: boolean): void => {
        for (let i = 0; i < count; i++) {
          const key = `k${dice.below(200)}`
          if (model.delete(key)) expect(reminders.mayHave(idOf(key))).toBe(true)
          if (cancels) reminders.set(idOf(key), undefined)
          else model.set(key, set(reminders, key, dice.below(4), dice.pick(kinds)))
        }
      }
      const run = (count: number): void => {
        for (const key of inOrder().slice(0, count)) {
          expect(runNext(reminders, store)).toBe(key)
          model.delete(key)
        }
      }
      const startRead = (): void => {
        const page = reminders.pageFor(99, 'All')
        handOver = page && fetchPage(reminders, store, page)
      }
      const write = (): void => {
        commit(reminders, store, !dice.oneIn(4))
        stored = new Map(model)
        const { reminders: inline = [], reminderRows } = store.record
        expect([inline.length, store.range(REMINDER_ROWS).length, store.rows.size]).toEqual(
          reminderRows ? [0, model.size, model.size + reminderRows.count] : [model.size, 0, 0],
        )
      }
      for (let i = 0; i < 80; i++) {
        dice.run(
          [10, () => change(dice.pick([1, 3, 100]), false)],
          [4, () => change(dice.pick([1, 20, 300]), true)],
          [8, () => run(dice.pick([1, 40]))],
          [14, write],
          [4, startRead],
          [4, () => handOver?.()],
          [1, () => readAll(reminders, store)],
          [8, () => ([reminders, model] = [new Reminders(store.load()), new Map(stored)])],
          [1, () => (reminders.clear(), model.clear())],
        )
        expect(reminders.count).toBeGreaterThanOrEqual(model.size)
        expect(reminders.dueAt).toBeLessThanOrEqual(
          Math.min(...Array.from(model.values(), ({ dueAt }) => dueAt)),
        )
      }

      expect(runAll(reminders, store)).toEqual(inOrder())
      commit(reminders, store)
      expect([store.load(), store.rows.size]).toEqual([{ troupe: 1 }, 0])
    })
  },
)

it('Reminders adds a reminder without reading the stored reminders, unless the count could exceed REMINDERS_MAX', () => {
  const [store, before] = [new FakeStore(), new Reminders({})]
  for (let i = 0; i < 100; i++) set(before, `k${i}`, 5)
  commit(before, store)
  const reminders = new Reminders(store.load())
  const reminder = set(reminders, 'new', 5)
  const adding = (count: number): Map<string, Reminder> =>
    new Map(Array.from({ length: count }, (_, i) => [`${i}`, reminder]))

  expect(commit(reminders, store)).toHaveLength(2)
  expect(
    [REMINDERS_MAX - 101, REMINDERS_MAX - 100].map((count) => reminders.mustRead(adding(count))),
  ).toEqual([false, true])
  expect(runAll(reminders, store).at(-1)).toBe('new')
})

it('Reminders finds the next due first-attempt reminder in one page read, even behind 1,000 overdue retries', () => {
  const [store, before] = [new FakeStore(), new Reminders({})]
  for (let i = 0; i < 1_000; i++) set(before, `retry${i}`, 1, { failures: 1 })
  for (let i = 0; i < 1_000; i++) set(before, `k${i}`, 5 + i)
  commit(before, store)
  const reminders = new Reminders(store.load())

  expect(reminders.pageFor(4, 'Fresh')).toBeUndefined()
  expect(fetchPage(reminders, store, reminders.pageFor(5, 'Fresh') as Page)()).toBe(32)
  expect(reminders.pageFor(5, 'Fresh')).toBeUndefined()
  expect(reminders.before(5, true)?.key).toBe('k0')
})

it('Reminders.before skips retried reminders when it selects the due reminder to run before a call', () => {
  const reminders = new Reminders({})
  const retry = set(reminders, 'retry', 1, { failures: 1 })
  const repeat = set(reminders, 'repeat', 2, { isRepeat: true })
  const first = set(reminders, 'first', 3)

  expect([reminders.dueAt, reminders.freshAt, reminders.next(0), reminders.next(1)]).toEqual([
    1,
    2,
    undefined,
    retry,
  ])
  expect([reminders.before(1, true), reminders.before(2, false)]).toEqual([undefined, undefined])
  expect([reminders.before(3, true), reminders.before(3, false)]).toEqual([repeat, first])
})

it('Reminders.isDurable is true only after the write that contains the reminder has completed', () => {
  const reminders = new Reminders({})
  const early = set(reminders, 'early', 1)
  reminders.write(true, [])
  const late = set(reminders, 'late', 1)

  expect(reminders.isDurable(early)).toBe(false)
  reminders.written()
  expect([reminders.isDurable(early), reminders.isDurable(late)]).toEqual([true, false])
})
