import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { root } from '../../repo/repository.ts'

const RULES = 'packages/troupe/template/deploy/alerts.yaml'
const promtool = (...args: string[]) => spawnSync('promtool', args, { cwd: root, encoding: 'utf8' })

it.skipIf(promtool('--version').error).each([
  ['check', RULES],
  ['test', 'test/processes/command/alert-rules.yaml'],
])('the project template\'s Prometheus alert rules pass "promtool %s rules"', (command, file) => {
  const { status, stdout, stderr } = promtool(command, 'rules', file)

  expect(status, stdout + stderr).toBe(0)
})

it("each troupe_* metric in the project template's Prometheus alert rules is listed in the metrics reference", () => {
  const text = (path: string) => readFileSync(join(root, path), 'utf8')
  const used = text(RULES)
    .replaceAll('_bucket', '')
    .match(/\btroupe_\w+/g)!

  expect(used.filter((name) => !text('docs/reference/metrics.md').includes(`\`${name}\``))).toEqual(
    [],
  )
})
