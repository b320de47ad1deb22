import { defineApp, entity, UserError } from 'troupe'
import { testApp } from 'troupe/test'
import { beforeEach, expect, it } from 'vitest'
import { range, sleep } from '../watched-store.ts'
import { all, type Backend, until } from './backend.ts'

let seen: string[] = []
const aborted = (signal: AbortSignal) =>
  new Promise((resolve) => signal.addEventListener('abort', resolve))

type Name = 'count' | 'hold' | 'flaky' | 'slow'
const job = entity('job', {
  state: { count: 0, error: '' },
  streams: { output: {} as { attempt: number; count: number } },
  methods: {
    start(self, name: Name, keys: string[] = [''], fails = false) {
      for (const key of keys) self.start(name, { key })
      if (fails) throw new UserError('FAILED')
    },
    cancel: (self, name: Name) => self.cancelTask(name),
    remove: (self) => self.delete(),
    get: (self) => self.state,
  },
  tasks: {
    count: {
      concurrency: 8,
      async run(task) {
        await task.commit((self) => {
          self.append('output', { attempt: task.attempt, count: ++self.state.count })
        })
      },
    },
    hold: {
      async run(task) {
        seen.push(`run ${task.attempt} from ${task.state.count}`)
        const count = await task.commit((self) => ++self.state.count)
        seen.push(`committed ${count}`)
        await aborted(task.signal)
        await task.commit((self) => (self.state.count = -1)).catch(({ code }) => seen.push(code))
      },
    },
    flaky: {
      attempts: 2,
      run(task) {
        seen.push(task.taskId)
        throw new UserError('DECLINED', `attempt ${task.attempt}`)
      },
      failed: (self, error) =>
        (self.state.error += `${(error as UserError).code} ${error.message}`),
    },
    slow: {
      attempts: 1,
      timeout: 50,
      run: (task) => sleep(200).then(() => task.commit((self) => self.state.count++)),
      failed: (self, error) => (self.state.error += (error as UserError).code),
    },
  },
})
const app = defineApp({ name: 'jobs', entities: { job } })

export function tasks(backend: Backend) {
  beforeEach(() => void (seen = []))

  it('a task runs once per task key, and only if the call that starts it commits', async () => {
    await using t = await testApp(app, await backend())
    const a = t.client.job('a')
    await expect(a.start('hold', [''], true)).rejects.toMatchObject({ code: 'FAILED' })
    await a.start('count', [...range(100).map(String), '0', 'ü/\\"'])
    await until(t, async () => (await a.get()).count === 101)
    const output = await all(t.client.job.stream('a', 'output'))
    expect(output.map(({ entry }) => entry)).toEqual(
      range(101).map((i) => ({ attempt: 1, count: i + 1 })),
    )
    expect(seen).toEqual([])
  })

  it.each(['cancel', 'remove'] as const)(
    'task.commit fails with CALL_ENDED after the task is canceled or its entity is deleted: %s',
    async (method) => {
      await using t = await testApp(app, await backend())
      const a = t.client.job('a')
      await a.start('hold')
      await until(t, () => seen.length === 2)
      await (method === 'cancel' ? a.cancel('hold') : a.remove())
      await until(t, () => seen.length === 3)
      await t.restart()
      expect(await a.get()).toMatchObject({ count: method === 'cancel' ? 1 : 0 })
      await t.clock.advance(100)
      expect(seen).toEqual(['run 1 from 0', 'committed 1', 'CALL_ENDED'])
    },
  )

  it('a running task is replaced when started again, and resumes from the committed state after a restart', async () => {
    await using t = await testApp(app, await backend())
    const a = t.client.job('a')
    await a.start('hold')
    await until(t, () => seen.includes('committed 1'))
    await a.start('hold')
    await until(t, () => seen.includes('committed 2'))
    expect(seen.slice(2)).toEqual(['CALL_ENDED', 'run 1 from 1', 'committed 2'])
    await t.restart()
    await a.get()
    await until(t, () => seen.includes('committed 3'))
    expect(seen).toContain('run 2 from 2')
  })

  it('a failing task is retried with the same taskId, and its failed() handler runs after the last attempt throws or times out', async () => {
    await using t = await testApp(app, await backend())
    await t.client.job('a').start('flaky')
    await t.client.job('b').start('slow')
    await until(t, async () => (await t.client.job('a').get()).error !== '')
    expect(await t.client.job('a').get()).toMatchObject({ error: 'DECLINED attempt 2' })
    expect(await t.client.job('b').get()).toEqual({ count: 0, error: 'TASK_TIMED_OUT' })
    t.errors.splice(0)
    expect(seen).toEqual([seen[0], seen[0]])
  })
}
