import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { root } from '../../repo/repository.ts'
import { gone } from '../support/start-command.ts'
import { program, sampleFolder, troupeDev, troupeStart } from '../support/troupe-command.ts'

/** Set in the inner run of this file, whose only test times out. */
const innerFolder = process.env['TROUPE_HANGING_APP']

if (innerFolder === undefined) {
  it.each([
    ['troupeStart', (folder: string) => troupeStart(folder)],
    ['troupeDev', (folder: string) => troupeDev(folder, '--nodes', '1')],
  ])(
    'the test helper %s leaves no process running if the app does not become ready in time',
    async (_, start) => {
      const folder = hangingApp()
      const started = start(folder)
      const pid = await pidIn(folder)
      onTestFinished(() => void vi.useRealTimers())
      vi.setSystemTime(Date.now() + 3_600_000)

      await expect(started).rejects.toThrow('no line with')
      await gone([pid], 30_000)
    },
  )

  it('the test helper troupeStart leaves no process running if its test times out', async () => {
    const folder = hangingApp()
    const file = relative(root, import.meta.filename)
    const vitest = [process.execPath, 'node_modules/vitest/vitest.mjs', 'run', file]
    const { output } = await program(root, vitest, { TROUPE_HANGING_APP: folder }).ended

    expect(output).toContain('Test timed out')
    await gone([await pidIn(folder)], 0)
  })
} else {
  const started = troupeStart(innerFolder)
  await pidIn(innerFolder)
  it(
    'a test that awaits troupeStart times out on purpose (runs only in a nested vitest process)',
    { timeout: 1 },
    () => expect(started).resolves.toBeDefined(),
  )
}

/** Creates an app that writes its process id, and takes five minutes to load. */
function hangingApp(): string {
  const folder = sampleFolder()
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  writeFileSync(
    join(folder, 'app.ts'),
    `import { writeFileSync } from 'node:fs'
    writeFileSync('pid', String(process.pid))
    await new Promise((resolve) => setTimeout(resolve, 300_000))`,
  )
  return folder
}

function pidIn(folder: string): Promise<number> {
  return vi.waitFor(() => JSON.parse(readFileSync(join(folder, 'pid'), 'utf8')) as number, 60_000)
}
