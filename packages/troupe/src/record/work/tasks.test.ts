import type { RowChange } from '@troupe/persistence'
import { expect, it } from 'vitest'
import { FakeStore, forSeeds, START } from '../machines.test-support.ts'
import { type Page, reminderId, reminderKeys } from './reminders.ts'
import { begun, interrupted, postponed, type StoredTask } from './stored-task.ts'
import { type Lane, Tasks } from './tasks.ts'

function write(tasks: Tasks, store: FakeStore, now: number): void {
  const rows: RowChange[] = []
  store.apply({ taskRows: tasks.write(now, rows), rows })
}

function read({ runs }: Lane, store: FakeStore, page: Page): void {
  const index = store.range(page).slice(0, page.limit)
  runs.read(
    page,
    index,
    reminderKeys(index).map((key) => store.rows.get(key)),
  )
}

const taskOf = (name: string, key: string, callId: string, at: number): StoredTask => ({
  name,
  key,
  callId,
  at,
  dueAt: at,
})

it('Tasks matches a reference model through random starts, cancellations, attempts, deletions and failovers', () => {
  forSeeds(15, (dice) => {
    const store = new FakeStore()
    let tasks = new Tasks(undefined)
    let model = new Map<string, StoredTask>()
    let durable = new Map(model)
    let active = new Set<StoredTask>()
    let now = START
    const expectChange = (id: string, task: StoredTask | undefined): void => {
      active.delete(model.get(id) as StoredTask)
      if (task === undefined) model.delete(id)
      else model.set(id, task)
    }
    const put = (task: StoredTask): void => {
      tasks.put(task)
      expectChange(reminderId(task), task)
      if (task.startedAt !== undefined) active.add(task)
    }
    const advance = (lane: Lane): void => {
      const own = [...model.values()].filter(({ name }) => name === lane.name)
      const page = lane.pageFor(now)
      if (page !== undefined) return read(lane, store, page)
      if (lane.isInherited) {
        const inherited = lane.takeInherited()
        expect(new Set(inherited)).toEqual(new Set(own.filter(({ startedAt }) => startedAt)))
        return inherited.forEach((task) => put(interrupted(task, now)))
      }
      const next = lane.next(now)
      const dueAt = Math.min(...own.map((task) => task.dueAt))
      expect(next?.dueAt).toBe(dueAt <= now ? dueAt : undefined)
      if (next === undefined) return
      expect(next).toEqual(model.get(reminderId(next)))
      put(begun(next, Infinity, 'node', now))
    }
    for (let step = 0; step < 300; step++) {
      const task = taskOf(dice.pick(['a', 'a-b']), `${dice.below(45)}`, `${step}`, now)
      const [owner, before] = [tasks, [...active]]
      const running = active.size > 0 ? dice.pick(before) : undefined
      const end = (ended: StoredTask): void => {
        tasks.remove(ended)
        expectChange(reminderId(ended), undefined)
      }
      dice.run(
        [60, () => put(task)],
        [10, () => end(task)],
        [50, () => advance(tasks.lane(task.name))],
        [8, () => running && end(running)],
        [8, () => running && put(postponed(running, 'down', { now, jitter: 0 }))],
        [10, () => (now += dice.below(3_000))],
        [
          30,
          () => {
            write(tasks, store, now)
            durable = new Map(model)
            const dueAts = Array.from(model.values(), ({ dueAt }) => dueAt)
            // Whatever happens to the owner, the scheduler finds the entity in time.
            const latest = model.size > active.size ? Math.min(...dueAts) : Infinity
            const isRunning = [...model.values()].some(({ startedAt }) => startedAt)
            expect(tasks.wakeAt(now)).toBeLessThanOrEqual(
              Math.max(Math.min(latest, isRunning ? now + 15_000 : Infinity), now),
            )
          },
        ],
        [
          4,
          () => {
            tasks = new Tasks(store.load().taskRows)
            model = new Map(durable)
            active = new Set()
          },
        ],
        [
          1,
          () => {
            tasks.clear()
            model.clear()
            active.clear()
          },
        ],
      )
      const lanes = [...tasks.lanes.values()]
      expect(new Set(lanes.flatMap((lane) => [...lane.active.values()]))).toEqual(active)
      const ended = lanes.flatMap((lane) => lane.ended.splice(0))
      if (tasks === owner)
        expect(new Set(ended)).toEqual(new Set(before.filter((each) => !active.has(each))))
    }
    tasks.clear()
    write(tasks, store, now)
    expect([store.record.taskRows, store.rows.size]).toEqual([undefined, 0])
  })
})

it('Tasks renews the task lease during a write only if the lease is about to expire', () => {
  const [store, tasks] = [new FakeStore(), new Tasks(undefined)]
  tasks.put(begun(taskOf('a', '', 'id', START), 1, 'node', START))
  const wakeAts = [0, 5_000, 12_000].map((ms) => {
    write(tasks, store, START + ms)
    return tasks.wakeAt(START + ms) - START
  })
  expect(wakeAts).toEqual([15_000, 15_000, 27_000])
  write(new Tasks(store.load().taskRows), store, START + 99_000)
  expect(store.record.taskRows?.aliveAt).toBe(START + 12_000)
})
