import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { root } from '../../repo/repository.ts'
import { track } from '../support/children.ts'
import { troupeStart } from '../support/troupe-command.ts'

const OPEN_HANDLE = 'setInterval(() => {}, 1_000)'

function project(head: string, settings: string): string {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-last-output-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
  const manual = readFileSync(join(root, 'docs/operating/monitoring.md'), 'utf8')
  writeFileSync(join(folder, 'tracing.mjs'), /^\/\/ tracing\.mjs[^`]*/m.exec(manual)![0])
  writeFileSync(
    join(folder, 'app.ts'),
    `import { defineApp } from 'troupe'
    ${head}
    export default defineApp({ name: 'shop', ${settings} })`,
  )
  return folder
}

/** Starts a traced node that exports only at its stop, serves a request and stops it. */
async function traceAndStop(head: string, collect: (body: string) => Promise<unknown>) {
  const collector = createServer((request, response) => {
    void text(request)
      .then(collect)
      .then(() => response.end('{}'))
  })
  await once(collector.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => collector.close().closeAllConnections())
  await using node = await troupeStart(project(head, 'http: () => (_, reply) => reply.end()'), {
    NODE_OPTIONS: '--import ./tracing.mjs',
    OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${(collector.address() as AddressInfo).port}`,
    OTEL_EXPORTER_OTLP_PROTOCOL: 'http/json',
    OTEL_EXPORTER_OTLP_TIMEOUT: '3600000',
    OTEL_BSP_EXPORT_TIMEOUT: '3600000',
    OTEL_BSP_SCHEDULE_DELAY: '3600000',
    OTEL_NODE_RESOURCE_DETECTORS: 'none',
    OTEL_METRICS_EXPORTER: 'none',
    OTEL_LOGS_EXPORTER: 'none',
  })
  await fetch(`${node.url}/last-order`, { headers: { connection: 'close' } })
  return await node.stop()
}

it.each([
  ['has closed its handles', ''],
  ['leaves a handle open', OPEN_HANDLE],
])(
  'the tracing.mjs example from the manual exports pending spans at shutdown if the app %s',
  async (_, head) => {
    let exported = ''
    const { code } = await traceAndStop(head, async (body) => (exported += body))
    expect(exported).toContain('/last-order')
    expect(code).toBe(0)
  },
)

it.each(['', OPEN_HANDLE])(
  'a stopping node exits with code 0 even if its trace collector never replies (top-level code in app.ts: "%s")',
  async (head) => {
    const { code } = await traceAndStop(head, () => new Promise(() => {}))
    expect(code).toBe(0)
  },
)

/** Starts a node that logs more than a pipe holds and then stops. Resolves when the stop has ended. */
async function logAndStop() {
  const folder = project(
    OPEN_HANDLE,
    `setup({ system }) {
      for (let i = 0; i < 3_000; i++) system.log.info({ detail: 'x'.repeat(300) }, 'step')
      void system.whenTerminated.then(() => console.error('terminated'))
      setTimeout(() => process.kill(process.pid, 'SIGTERM'), 500)
    }`,
  )
  const flags = ['--port', '0', '--host', '127.0.0.1', '--drain-ms', '0']
  const command = [join(root, 'packages/troupe/bin/troupe.js'), 'start', ...flags]
  const child = spawn(process.execPath, command, { cwd: folder })
  track(child)
  const exited = once(child, 'exit')
  // Without a listener, Node.js would discard the output once the child has exited.
  child.stdout.on('readable', () => {})
  await once(child.stderr, 'data')
  return { output: child.stdout, exited }
}

it("a stopped node's log output reaches a slow reader completely", async () => {
  const { output } = await logAndStop()
  await sleep(1_500)
  expect((await text(output)).match(/"msg":"step"/g)).toHaveLength(3_000)
})

it('a stopped node exits with code 0 even if its log output is never read', async () => {
  const { output, exited } = await logAndStop()
  expect(await exited).toEqual([0, null])
  output.destroy()
})
