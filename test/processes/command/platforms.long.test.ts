import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { expect, it, onTestFinished } from 'vitest'
import { root } from '../../repo/repository.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { troupeStart } from '../support/troupe-command.ts'

function project(files: Record<string, string>): string {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-platforms-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
  for (const [name, text] of Object.entries(files))
    writeFileSync(join(folder, name), text, { mode: 0o755 })
  return folder
}

interface Span {
  readonly name: string
  readonly traceId: string
  readonly spanId: string
  readonly parentSpanId?: string
}

const programs = postgresPrograms()

it.skipIf(!programs)(
  "a node exports one OpenTelemetry trace that links an HTTP request, an entity call and the entity's SQL query",
  async () => {
    const database = await startPostgres(programs!)
    onTestFinished(() => database.stop())
    const spans: (Span & { readonly scope: string })[] = []
    const collector = createServer((request, response) => {
      void json(request).then(
        (body) => {
          const { resourceSpans } = body as {
            resourceSpans: { scopeSpans: { scope: { name: string }; spans: Span[] }[] }[]
          }
          for (const each of resourceSpans.flatMap(({ scopeSpans }) => scopeSpans))
            for (const span of each.spans) spans.push({ ...span, scope: each.scope.name })
          response.end('{}')
        },
        () => {},
      )
    })
    await once(collector.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => collector.close().closeAllConnections())
    const manual = readFileSync(join(root, 'docs/operating/monitoring.md'), 'utf8')
    const folder = project({
      'tracing.mjs': /^\/\/ tracing\.mjs[^`]*/m.exec(manual)![0],
      'app.ts': `import pg from 'pg'
      import { defineApp, entity } from 'troupe'
      import { openTelemetryObserver } from 'troupe/actor/opentelemetry'
      const pool = new pg.Pool({ connectionString: process.env.TROUPE_STORE })
      const order = entity('order', {
        state: 0,
        methods: { price: async () => (await pool.query('values (4711)')).rows[0].column1 },
      })
      export default defineApp({
        name: 'shop',
        entities: { order },
        settings: { observer: openTelemetryObserver({ spans: 'Traced' }) },
        http: (node) => async (_, response) => response.end(String(await node.client.order('1').price())),
      })`,
    })
    await using node = await troupeStart(folder, {
      NODE_OPTIONS: '--import ./tracing.mjs',
      OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${(collector.address() as AddressInfo).port}`,
      OTEL_EXPORTER_OTLP_PROTOCOL: 'http/json',
      OTEL_NODE_RESOURCE_DETECTORS: 'none',
      OTEL_METRICS_EXPORTER: 'none',
      OTEL_LOGS_EXPORTER: 'none',
      OTEL_BSP_SCHEDULE_DELAY: '50',
      TROUPE_STORE: database.url,
    })
    expect(await (await fetch(`${node.url}/price`)).text()).toBe('4711')

    const pathTo = (span: (typeof spans)[number] | undefined): string =>
      span === undefined
        ? ''
        : `${pathTo(spans.find(({ traceId, spanId }) => traceId === span.traceId && spanId === span.parentSpanId))} > ${span.scope} ${span.name}`
    await expect
      .poll(() => pathTo(spans.find(({ name }) => /values/i.test(name))), { timeout: 20_000 })
      .toMatch(/^ > \S+-http GET > @troupe\/actor Call > \S+-pg /)
  },
)

it('troupe start warns about an unused PORT variable, and sets the keep-alive timeout from TROUPE_KEEP_ALIVE_MS', async () => {
  const folder = project({ 'app.ts': template('app.ts') })
  await using node = await troupeStart(folder, { PORT: '8080', TROUPE_KEEP_ALIVE_MS: '620000' })
  expect((await fetch(`${node.url}/_troupe/alive`)).headers.get('keep-alive')).toBe('timeout=620')
  expect((await node.stop()).output).toMatch(/"level":40.*"PORT":"8080".*PORT is set/)
})

function template(name: string): string {
  return readFileSync(join(root, 'packages/troupe/template', name), 'utf8')
}
