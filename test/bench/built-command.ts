import { join } from 'node:path'
import { succeed } from '../processes/support/troupe-command.ts'
import { root } from '../repo/repository.ts'

const REPORT = `process.on('exit', () => console.error('peak', process.resourceUsage().maxRSS))`

/** Runs the built `troupe` command, which has to succeed. `mb` is its peak resident memory. */
export async function timedCommand(cwd: string, ...args: string[]) {
  const hook = `--import=data:text/javascript,${encodeURIComponent(REPORT)}`
  const startedAt = performance.now()
  const output = await succeed(cwd, [
    process.execPath,
    hook,
    join(root, 'packages/troupe/bin/troupe.js'),
    ...args,
  ])
  const peaks = Array.from(output.matchAll(/^peak (\d+)$/gm), ([, kb]) => Number(kb))
  if (peaks.length === 0) throw new Error(`the command has not reported its memory:\n${output}`)
  return {
    output,
    seconds: (performance.now() - startedAt) / 1_000,
    mb: (Math.max(...peaks) * 1_024) / 1e6,
  }
}
