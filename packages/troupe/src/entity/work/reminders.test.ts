import type { RowChange } from '@troupe/persistence'
import { expect, it } from 'vitest'
import { FakeStore, forSeeds } from '../machines.test-support.ts'
import type { Reminder } from '../record.ts'
import { REMINDER_ROWS, reminderId, Reminders, REMINDERS_MAX } from './reminders.ts'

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

/** Removes all reminders in the order in which they run. */
function runAll(reminders: Reminders): string[] {
  const keys: string[] = []
  for (let left = reminders.count; left > 0; left--) {
    const next = reminders.next(99) as Reminder
    keys.push(next.key)
    reminders.set(idOf(next.key), undefined)
  }
  return keys
}

it('runs reminders by due time and then in the order of scheduling, wherever they were stored', () => {
  forSeeds(20, (dice) => {
    const store = new FakeStore()
    let reminders = new Reminders({})
    let [model, stored] = [new Map<string, number>(), new Map<string, number>()]
    const read = (): void => reminders.read(store.range(REMINDER_ROWS))
    const change = (count: number, cancels: boolean): void => {
      for (let i = 0; i < count; i++) {
        const key = `k${dice.below(120)}`
        if (model.delete(key)) expect(reminders.mayHave(idOf(key))).toBe(true)
        if (cancels) reminders.set(idOf(key), undefined)
        else model.set(key, set(reminders, key, dice.below(4)).dueAt)
      }
    }
    const write = (): void => {
      commit(reminders, store, !dice.oneIn(4))
      stored = new Map(model)
      const { reminders: inline = [], reminderRows } = store.record
      expect([inline.length, store.rows.size]).toEqual(
        reminderRows ? [0, model.size] : [model.size, 0],
      )
    }
    for (let i = 0; i < 60; i++) {
      dice.run(
        [10, () => change(dice.pick([1, 3, 60]), false)],
        [4, () => change(dice.pick([1, 150]), true)],
        [12, write],
        [3, read],
        [6, () => ([reminders, model] = [new Reminders(store.load()), new Map(stored)])],
        [1, () => (reminders.clear(), model.clear())],
      )
      expect(reminders.count).toBeGreaterThanOrEqual(model.size)
      expect(reminders.freshAt).toBeLessThanOrEqual(Math.min(...model.values()))
    }
    read()

    expect(runAll(reminders)).toEqual([...model].sort(([, a], [, b]) => a - b).map(([key]) => key))
    commit(reminders, store)
    expect([store.load(), store.rows.size]).toEqual([{ troupe: 1 }, 0])
  })
})

it('writes one row for a change without reading the others, until the limit is near', () => {
  const [store, before] = [new FakeStore(), new Reminders({})]
  for (let i = 0; i < 100; i++) set(before, `k${i}`, 5)
  commit(before, store)
  const reminders = new Reminders(store.load())
  set(reminders, 'new', 5)

  expect(commit(reminders, store)).toHaveLength(1)
  expect(
    [REMINDERS_MAX - 101, REMINDERS_MAX - 100].map((count) => reminders.mustRead(count)),
  ).toEqual([false, true])
  reminders.read(store.range(REMINDER_ROWS))
  expect(runAll(reminders).at(-1)).toBe('new')
})

it('puts first attempts before a call, later occurrences on request, and retries never', () => {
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

it('takes a reminder for durable only after the write that contains it', () => {
  const reminders = new Reminders({})
  const early = set(reminders, 'early', 1)
  reminders.write(true, [])
  const late = set(reminders, 'late', 1)

  expect(reminders.isDurable(early)).toBe(false)
  reminders.written()
  expect([reminders.isDurable(early), reminders.isDurable(late)]).toEqual([true, false])
})
