import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { troupeStart } from './troupe-command.ts'

const APP = `
import { appendFileSync } from 'node:fs'
import { defineApp, entity } from 'troupe'
const count = (task) => appendFileSync(new URL('runs', import.meta.url), task.id + ' ')
const failed = (self, error) => void (self.state = error.code + ': ' + error.message)
const job = entity('job', {
  state: '',
  methods: { start: (self) => self.start(self.id), get: (self) => self.state },
  tasks: {
    quit: { attempts: 1, failed, run: (task) => (count(task), process.exit(1)) },
    parse: {
      attempts: 1,
      failed,
      async run(task) {
        count(task)
        await task.commit(() => {})
        await new Promise(() => setTimeout(() => { throw new Error('malformed attachment') }, 300))
      },
    },
    innocent: {
      attempts: 1,
      failed,
      async run(task) {
        await task.commit((self) => void (self.state = 'attempt ' + task.attempt))
        await new Promise(() => {})
      },
    },
  },
})
export default defineApp({ name: 'jobs', entities: { job } })`

interface Jobs {
  job(id: string, options: { timeout: string }): Record<'start' | 'get', () => Promise<string>>
}

it.each([
  ['quit', 1, 'process'],
  ['parse', 2, 'threw an uncaught exception'],
])(
  'fails task %s after it has ended %i nodes, and restarts the others',
  async (name, ended, reason) => {
    const folder = mkdtempSync(join(tmpdir(), 'troupe-jobs-'))
    writeFileSync(join(folder, 'app.ts'), APP)
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const variables = {
      TROUPE_STORE: join(folder, 'store'),
      TROUPE_TOKEN: 'the-token-of-the-jobs-test',
    }
    const startNode = async () => {
      const node = await troupeStart(folder, variables)
      onTestFinished(async () => void (await node.stop('SIGKILL')))
      const job = (id: string) => (node.client as unknown as Jobs).job(id, { timeout: '10s' })
      return { node, job }
    }
    for (let i = 0; i < ended; i++) {
      const { node, job } = await startNode()
      if (i === 0) await job('innocent').start()
      else await job('innocent').get()
      // The node may end before it replies.
      void (i === 0 ? job(name).start() : job(name).get()).catch(() => {})
      await node.ended
    }
    const { job } = await startNode()
    const patience = { timeout: 30_000 }
    await expect
      .poll(() => job(name).get(), patience)
      .toMatch(new RegExp(`^CALL_ENDS_NODE.*${reason}`))
    expect(readFileSync(join(folder, 'runs'), 'utf8')).toBe(`${name} `.repeat(ended))
    await expect.poll(() => job('innocent').get(), patience).toBe(`attempt ${ended + 1}`)
  },
)
