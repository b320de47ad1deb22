import { ActorSystem } from '@troupe/actor'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Behaviors } from 'troupe/actor'
import { Cluster } from 'troupe/cluster'
import { describe, expect, it, onTestFinished } from 'vitest'
import { LINK_SETTINGS } from '../../../packages/troupe/src/node/running-node.ts'
import { troupe } from '../support/troupe-command.ts'

const logger = { trace() {}, debug() {}, info() {}, warn() {}, error() {}, child: () => logger }

async function listening() {
  const server = createServer((socket) => socket.destroy())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { server, port: (server.address() as AddressInfo).port }
}

/** Starts a node, waits until `/_troupe/ready` gives `reason`, and stops the node. Returns its log. */
async function waitsFor(reason: string, parts: string, flags: string[], line?: string) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-wait-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const app = `import { actor, Behaviors, defineApp } from 'troupe'
    const never = () => new Promise(() => {})
    const actors = [actor('first', () => (console.log('actor started'), Behaviors.ignore))]
    export default defineApp({ name: 'site', actors, ${parts} })`
  writeFileSync(join(folder, 'app.ts'), app)
  const { server, port } = await listening()
  await once(server.close(), 'close')
  const address = ['--host', '127.0.0.1', '--port', `${port}`, '--cluster-port', '0']
  await using node = troupe(folder, ['start', ...address, ...flags])
  const probe = (name: string) => fetch(`http://127.0.0.1:${port}/_troupe/${name}`)

  await expect
    .poll(async () => (await probe('ready')).json(), { timeout: 60_000 })
    .toEqual({ ready: false, reason })
  expect((await probe('alive')).status).toBe(200)
  if (line !== undefined) expect(await node.line('node is still starting')).toContain(line)
  const { code, output } = await node.stop('SIGTERM')
  expect([code, output]).toEqual([0, expect.stringContaining('signal received during startup')])
  expect(output).not.toMatch(/timed out|task failed/)
  return output
}

describe('troupe start names what it waits for, stays alive, and stops at a signal', () => {
  it('while no seed admits it', async () => {
    const { server, port } = await listening()
    onTestFinished(() => void server.close())
    const seed = `127.0.0.1:${port}`
    const output = await waitsFor('waiting for the join', '', ['--seeds', seed], seed)

    expect(output).not.toContain('actor started')
  })

  it('while a member sends no replicated data', async () => {
    const system = ActorSystem.create(Behaviors.empty, 'site', { logger })
    onTestFinished(() => system.terminate())
    const { self } = await Cluster.start(system, { ...LINK_SETTINGS, host: '127.0.0.1', port: 0 })
    const output = await waitsFor('waiting for the replicated data', '', ['--seeds', self.address])

    expect(output).not.toContain('actor started')
  })

  it.each([
    ['the factory of the dependency db', 'deps: { db: never }'],
    ['setup', 'setup: never'],
  ])(
    'while %s hangs',
    async (what, parts) => void (await waitsFor(`waiting for ${what}`, parts, [])),
  )
})
