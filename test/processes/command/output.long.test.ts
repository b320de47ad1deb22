import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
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
