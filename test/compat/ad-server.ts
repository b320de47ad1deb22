import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'

/** Runs the built ad server of `checkout` on a `--data` folder; returns the spend by campaign and the time. */
export async function runAdServer(checkout: string, folder: string, flags: string) {
  const args = `apps/ad-server/dist/main.js --nodes 1 --page-port 0 --json ${flags}`.split(' ')
  const { stdout } = await promisify(execFile)(process.execPath, [...args, '--data', folder], {
    cwd: checkout,
    timeout: 100_000,
  })
  const spent: Record<string, number> = {}
  for (const each of JSON.parse(stdout.trim().split('\n').at(-1) ?? '').campaigns) {
    spent[`${each.advertiserId}/${each.campaignId}`] = each.spentMicros
  }
  const scenarioMs: number = JSON.parse(
    readFileSync(join(folder, 'scenario-time.json'), 'utf8'),
  ).scenarioMs
  return { spent, scenarioMs }
}
