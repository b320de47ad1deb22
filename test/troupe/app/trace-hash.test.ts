import { defineApp, entity } from 'troupe'
import { simulateApp } from 'troupe/test'
import { expect, it } from 'vitest'

/** Runs a failing simulation whose method throws as if its files were in `folder`. */
async function failure(folder: string): Promise<{ hash: string | undefined; stacks: string[] }> {
  const frames = Array.from({ length: 10 }, (_, i) => `\n    at load (${folder}/job.ts:${i}:1)`)
  // A task's stored stack is cut at this length.
  const stack = `Error: no paper\n    at async ${folder}/run.ts:1:1${frames.join('')}`.slice(
    0,
    2_000,
  )
  const run = (): void => {
    throw Object.assign(new Error('no paper'), { stack })
  }
  const app = defineApp({
    name: 'jobs',
    entities: { job: entity('job', { state: {}, methods: { run } }) },
  })
  const stacks: string[] = []
  const options = { nodes: 2, seeds: 1, shrinkRunsMax: 0, strict: false }
  const report = await simulateApp(app, options, async (t) => {
    for (const { client } of t.nodes)
      await client
        .job('1')
        .run()
        .catch(({ cause }) => stacks.push(cause.stack))
    throw new Error('report the trace')
  }).catch(String)
  return { hash: /trace ([0-9a-f]{16})/.exec(report ?? '')?.[1], stacks }
}

it("a trace's hash is the same in any folder, and a remote caller still sees the line that threw", async () => {
  const { hash, stacks } = await failure('/home')

  expect(hash).toBeDefined()
  for (const stack of stacks) expect(stack).toMatch(/at load \(.*job\.ts:0:1\)/)
  for (const folder of ['file:///srv/build (2)', 'C:\\Program Files (x86)', '/deep'.repeat(50)])
    expect((await failure(folder)).hash).toBe(hash)
})
