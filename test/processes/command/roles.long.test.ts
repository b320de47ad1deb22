import { execFile } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { connect } from 'troupe/client'
import { afterAll, expect, it } from 'vitest'
import { root } from '../../repo/repository.ts'
import { chromiumPath, launchChromium } from '../support/chromium.ts'
import type app from '../support/roles-sample.ts'
import { sampleFolder, troupe, troupeDev } from '../support/troupe-command.ts'

const folder = sampleFolder('roles-sample.ts')
afterAll(() => rmSync(folder, { recursive: true }))

it('under troupe dev --role, troupe status and the readiness probe report a required role after its only node is killed', async () => {
  await using dev = await troupeDev(folder, '--nodes', '2', '--role', 'api=1', '--role', 'worker=2')
  const report = connect<typeof app>(dev.url).report('1')
  await report.print()
  await expect.poll(() => report.ranOn(), { timeout: 10_000 }).toEqual(['worker', 'worker'])
  expect((await dev.run('status')).output).toMatch(/ROLES[^]*node-1.* api [^]*node-2.* worker /)
  await dev.run('node', 'kill', '2')
  await dev.line('no member has a role that the app needs')
  const probe = await fetch(`${dev.nodes[0]!.url}/_troupe/ready`)
  expect(await probe.json()).toEqual({ ready: true, missingRoles: ['worker'] })
  const status = [join(root, 'packages/troupe/bin/troupe.js'), 'status', '--url', dev.url]
  const { stderr } = await promisify(execFile)(process.execPath, status)
  expect(stderr).toContain('No member has the role worker')
  if (chromiumPath !== undefined) {
    await using browser = await launchChromium()
    const page = await browser.newPage()
    await page.goto(`${dev.url}/_troupe/`)
    await expect
      .poll(() => page.locator('main').innerText(), { timeout: 30_000 })
      .toMatch(/No member has the role worker[^]*node-1\s+up, leader\s+api/)
  }
  await dev.run('node', 'restart', '2')
  expect(await report.ranOn()).toEqual(['worker', 'worker'])
})

it.each([
  [['dev', '--role', 'worker'], '--role takes a role and the numbers of its nodes'],
  [['dev', '--role', 'worker=4'], 'the role worker is given to the unknown node 4'],
  [['start', '--roles', 'api worker', '--host', '127.0.0.1'], 'got "api worker"'],
])('the troupe command exits with code 1 for an invalid role argument: %j', async (args, text) => {
  const { code, output } = await troupe(folder, [...args, '--port', '0']).ended
  expect([code, output]).toEqual([1, expect.stringContaining(text)])
})

it('troupe start exits with code 1 for a malformed TROUPE_ROLES', async () => {
  const args = ['start', '--host', '127.0.0.1', '--advertised-host', '127.0.0.1', '--port', '0']
  const { code, output } = await troupe(folder, args, { TROUPE_ROLES: 'api worker' }).ended
  expect([code, output]).toEqual([1, expect.stringMatching(/TROUPE_ROLES.*api worker/)])
})
