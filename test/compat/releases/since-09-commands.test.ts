/** Scripts that were written for release 0.9.0. Each runs there and on this checkout. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { succeed, troupe, troupeStart } from '../../processes/support/troupe-command.ts'
import { sidesOf } from './sides.ts'

const appOf = (defaults: string) => `
import { defineApp, entity } from 'troupe'
const file = entity('file', { state: 0, methods: { name: (self, suffix) => self.id + suffix } })
setInterval(() => {}, 1_000)
process.on('beforeExit', () => (process.exitCode = 3))
console.log('loaded')
export default defineApp({ name: 'shop', defaults: ${defaults}, entities: { file } })
`

const SERVER = `
import { once } from 'node:events'
import { createServer } from 'node:http'
import { serveGateway, start } from 'troupe'
import app from './app.ts'
start(app, { store: 'data' }).then(async (node) => {
  const server = createServer()
  serveGateway(node, server)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const reply = await fetch('http://127.0.0.1:' + server.address().port + '/_troupe/metrics')
  console.log('metrics:', reply.status)
  await node.stop()
  process.exit()
})
`

describe.each(Object.values(sidesOf('0.9.0')))(
  'scripts written for release 0.9.0, run on the $name code',
  ({ checkout, project }) => {
    it('a project with @types/ws gets the types of Node.js by importing troupe', async () => {
      writeFileSync(join(project, 'env.ts'), "import 'troupe'\nexport const { env } = process\n")
      const flags = ['--noEmit', '--skipLibCheck', '--module', 'nodenext']
      expect(
        await succeed(project, [join(checkout, 'node_modules/.bin/tsc'), ...flags, 'env.ts']),
      ).toBe('')
    })

    describe.each(['undefined', "'0.9'"])('with defaults: %s', (defaults) => {
      let folder = ''
      beforeEach(() => {
        folder = mkdtempSync(join(project, 'app-'))
        writeFileSync(join(folder, 'app.ts'), appOf(defaults))
      })

      it('troupe call takes an id with a slash, and a node with an open handle exits with 0', async () => {
        const variables = { TROUPE_TOKEN: 't'.repeat(32) }
        await using node = await troupeStart(folder, variables, checkout)
        const call = ['call', 'file', 'a/b', 'name', '".txt"', '--url', node.url]
        expect(await troupe(folder, call, variables, checkout).ended).toEqual({
          code: 0,
          output: '"a/b.txt"',
        })
        expect((await node.stop()).code).toBe(0)
      })

      it('troupe start exits with 0 if the reader of its log has ended first', async () => {
        const flags = ['--port', '0', '--host', '127.0.0.1', '--drain-ms', '0']
        const command = [join(checkout, 'packages/troupe/bin/troupe.js'), 'start', ...flags]
        const node = spawn(process.execPath, command, { cwd: folder, env: {} })
        onTestFinished(() => void node.kill('SIGKILL'))
        for await (const line of createInterface(node.stdout))
          if (line.includes('node is ready')) break
        await once(node.stdout.destroy(), 'close')
        node.kill()
        expect(await once(node, 'exit')).toEqual([0, null])
      })

      it('a server that is bundled as CommonJS serves its metrics without a warning about them', async () => {
        writeFileSync(join(folder, 'server.ts'), SERVER)
        const flags = ['--bundle', '--platform=node', '--external:lmdb', '--outfile=server.cjs']
        await succeed(folder, [join(checkout, 'node_modules/.bin/esbuild'), 'server.ts', ...flags])
        const output = await succeed(folder, [process.execPath, 'server.cjs'])
        expect(output.split('\n').filter((line) => line.includes('metrics'))).toEqual([
          'metrics: 200',
        ])
      })
    })
  },
)
