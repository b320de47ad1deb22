import { once } from 'node:events'
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { sampleFolder, troupe } from '../support/troupe-command.ts'

it.for([['status'], ['call', 'counter', 'a', 'get'], ['node', 'kill', '1']])(
  'a command that cannot connect names --url and TROUPE_URL: %s',
  async (args) => {
    const server = createServer().listen(0, '127.0.0.1')
    await once(server, 'listening')
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    await once(server.close(), 'close')
    const { code, output } = await troupe('.', [...args, '--url', url]).ended

    expect([code, output]).toEqual([1, expect.stringContaining('--url or TROUPE_URL')])
  },
)

it('troupe init escapes the control characters of a folder name', async () => {
  const folder = sampleFolder()
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const { code, output } = await troupe(folder, ['init', 'shop\u001B[31m']).ended

  expect([code, output.includes('created'), output.includes('\u001B')]).toEqual([0, true, false])
})

it("troupe init does not hide the Vitest configuration that a project inherits from its workspace's root", async () => {
  const workspace = sampleFolder()
  onTestFinished(() => rmSync(workspace, { recursive: true }))
  const project = join(workspace, 'shop')
  mkdirSync(join(project, 'node_modules/troupe'), { recursive: true })
  writeFileSync(join(project, 'package.json'), '{}')
  writeFileSync(join(workspace, 'vitest.config.ts'), 'export default {}')
  const { code } = await troupe(project, ['init']).ended

  expect([code, readdirSync(project).includes('vitest.config.ts')]).toEqual([0, false])
})
