import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { defineApp, entity, start } from 'troupe'
import { expect, it, onTestFinished } from 'vitest'

it("Observer.told sees a send inside task.commit as a message of type Call, with the task's name as its method", async () => {
  const store = mkdtempSync(join(tmpdir(), 'troupe-observer-'))
  onTestFinished(() => rmSync(store, { recursive: true }))
  const told: unknown[] = []
  let isSending = false
  let finish = (): void => {}
  const finished = new Promise<void>((resolve) => (finish = resolve))
  const sink = entity('sink', { state: 0, methods: { add: (self) => ++self.state } })
  const job = entity('job', {
    state: 0,
    methods: { begin: (self) => self.start('report') },
    tasks: {
      report: {
        async run(task) {
          await task.commit((self) => {
            isSending = true
            self.send(sink, 'a').add()
            isSending = false
          })
          finish()
        },
      },
    },
  })
  const node = await start(defineApp({ name: 'jobs', entities: { job, sink } }), {
    store,
    observer: { told: (message) => void (isSending && told.push(message)) },
  })
  try {
    await node.client.job('a').begin()
    await finished
  } finally {
    await node.stop()
  }

  expect(told).toMatchObject([{ type: 'Call', method: 'report' }])
})
