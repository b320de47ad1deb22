import { cpSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { recordsOf } from '../../../packages/troupe/src/store/open-store.ts'
import { root } from '../../repo/repository.ts'
import { chromiumPath, launchChromium } from '../support/chromium.ts'
import { hasNginx, startNginx } from '../support/nginx.ts'
import { PrivateNet } from '../support/private-net.ts'
import { program, sampleFolder, succeed, troupeStart } from '../support/troupe-command.ts'

function project() {
  const folder = realpathSync(sampleFolder())
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return folder
}

it('troupe start applies TROUPE_CLUSTER_HOST and TROUPE_ACCEPTABLE_PAUSE_MS, and warns about an unused DATABASE_URL', async () => {
  const folder = project()
  await using node = await troupeStart(folder, {
    DATABASE_URL: 'postgres://shop:PASSWORD@127.0.0.1/shop',
    TROUPE_SECRET: 'a secret that is long enough for a cluster',
    TROUPE_CLUSTER_HOST: '127.0.0.2',
    TROUPE_ACCEPTABLE_PAUSE_MS: '23456',
  })
  const records = await recordsOf(join(folder, '.troupe'), true)
  await records.open()
  const roster = (await records.read('roster'))?.value ?? ''
  await records.close()
  const port = /127\.0\.0\.2:(\d+)/.exec(roster)?.[1]

  expect(roster).toContain('23456')
  expect(await succeed(folder, ['ss', '-Hltn', `sport = :${port}`])).toContain(`127.0.0.2:${port}`)
  const { output } = await node.stop()
  expect(output).toContain(`"store":"folder","place":"${folder}/.troupe"`)
  expect(output).toContain('DATABASE_URL is set')
  expect(output).not.toContain('PASSWORD')
})

it.each(['PROMETHEUS', 'OPENMETRICS'])(
  'troupe start merges the metrics of prom-client and of a second copy of @prometheus-io/client into one page (format: %s)',
  async (format) => {
    const folder = project()
    const library = join(root, 'node_modules/prom-client')
    cpSync(
      join(root, 'node_modules/@prometheus-io/client'),
      join(folder, 'node_modules/@prometheus-io/client'),
      { recursive: true },
    )
    writeFileSync(
      join(folder, 'app.ts'),
      `import { createRequire } from 'node:module'
      import successor from '@prometheus-io/client'
      const old = createRequire(import.meta.url)(${JSON.stringify(library)})
      old.register.setContentType(old.Registry.${format}_CONTENT_TYPE)
      new old.Counter({ name: 'both_total', help: 'Both.' }).inc(1)
      new successor.Counter({ name: 'both_total', help: 'Both.' }).inc(2)
      new successor.Counter({ name: 'orders_total', help: 'Orders.' }).inc(3)
      new successor.Histogram({ name: 'cents', help: 'Cents.', buckets: [5] }).observe(4)
      successor.register.setDefaultLabels({ zone: 'a' })
      successor.collectDefaultMetrics()
      successor.register.setContentType(old.Registry.${format}_CONTENT_TYPE)
      await successor.register.metrics()
      let scrapes = 0
      new successor.Gauge({ name: 'rows', help: 'Rows.', collect() { if (++scrapes > 2) throw new Error('no database') } })
      ${readFileSync(join(folder, 'app.ts'), 'utf8')}`,
    )
    await using node = await troupeStart(folder, { NODE_PATH: join(root, 'node_modules') })
    const scrape = async () => (await fetch(`${node.url}/_troupe/metrics`)).text()

    for (const text of [await scrape(), await scrape()]) {
      expect(text.match(/^(both|orders|cents_bucket).*/gm)).toEqual([
        'orders_total{zone="a"} 3',
        'cents_bucket{le="5",zone="a"} 1',
        'cents_bucket{le="+Inf",zone="a"} 1',
        'both_total 1',
      ])
      const families: string[] = text.match(/^# TYPE \w+/gm) ?? []
      expect(families.filter((name, i) => families.indexOf(name) !== i)).toEqual([])
      expect(text.match(/# EOF.*/gs)).toEqual(format === 'OPENMETRICS' ? ['# EOF\n'] : null)
    }
    expect((await scrape()).match(/^(both_total|orders_total|troupe_actors)\b/gm)).toEqual([
      'troupe_actors',
      'both_total',
    ])
    expect(await node.line('are left out')).toContain('no database')
  },
)

it('troupe start labels the process metrics, and uses the format of @prometheus-io/client, if the app uses only that library', async () => {
  const folder = project()
  const library = join(root, 'node_modules/@prometheus-io/client/index.js')
  writeFileSync(
    join(folder, 'app.ts'),
    `import { createRequire } from 'node:module'
    const client = createRequire(import.meta.url)(${JSON.stringify(library)})
    client.register.setContentType(client.Registry.OPENMETRICS_CONTENT_TYPE)
    client.collectDefaultMetrics()
    new client.Counter({ name: 'orders_total', help: 'Orders.' }).inc()
    ${readFileSync(join(folder, 'app.ts'), 'utf8')}`,
  )
  await using node = await troupeStart(folder)
  const text = await (await fetch(`${node.url}/_troupe/metrics`)).text()

  expect(text.match(/^process_resident_memory_bytes\S*/gm)).toEqual([
    expect.stringContaining('node_name='),
  ])
  expect(text).toMatch(/^orders_total 1\n# EOF\n$/m)
})

it("troupe start serves its own and the app's metrics as one OpenMetrics document if the app's registry uses that format", async () => {
  const folder = project()
  const library = join(root, 'node_modules/prom-client/index.js')
  writeFileSync(
    join(folder, 'app.ts'),
    `import { createRequire } from 'node:module'
    const { Counter, register, Registry } = createRequire(import.meta.url)(${JSON.stringify(library)})
    register.setContentType(Registry.OPENMETRICS_CONTENT_TYPE)
    new Counter({ name: 'orders_total', help: 'Orders.', enableExemplars: true }).inc({ exemplarLabels: { trace: 'a' } })
    ${readFileSync(join(folder, 'app.ts'), 'utf8')}`,
  )
  await using node = await troupeStart(folder)
  const reply = await fetch(`${node.url}/_troupe/metrics`)
  const text = await reply.text()

  expect(reply.headers.get('content-type')).toContain('application/openmetrics-text')
  expect(text).toMatch(/^troupe_\w+_total\{[^]*^orders_total 1 # \{trace="a"\}.*\n# EOF\n$/m)
  expect(text.match(/\n\n|# EOF|_total_total/g)).toEqual(['# EOF'])
  const families: string[] = text.match(/^# TYPE \w+/gm) ?? []
  expect(families.filter((name, i) => families.indexOf(name) !== i)).toEqual([])
})

it.skipIf(!hasNginx || chromiumPath === undefined)(
  'the dashboard of troupe start works behind a reverse proxy with a path prefix',
  async () => {
    const folder = project()
    const file = join(folder, 'app.ts')
    writeFileSync(file, readFileSync(file, 'utf8').replace(/ {2}http: [^]*/, '})'))
    await using node = await troupeStart(folder, { TROUPE_TOKEN: 'the-token-of-the-tests' })
    await using nginx = await startNginx(`location /shop/ { proxy_pass ${node.url}/; }`)
    await node.client.counter('bob/../alice').add(4_711)
    const browser = await launchChromium()
    onTestFinished(() => browser.close())
    const page = await browser.newPage()

    await page.goto(`${nginx.url}/shop/`)
    await page.getByLabel('Token').fill('the-token-of-the-tests')
    await page.keyboard.press('Enter')
    for (const name of ['Entities', 'bob/../alice'])
      await page.getByText(name, { exact: true }).first().click()

    await expect.poll(() => page.locator('main').innerText(), { timeout: 60_000 }).toContain('4711')
    expect(page.url()).toContain('/shop/_troupe/')
  },
)

it.skipIf(PrivateNet.obstacle !== undefined)(
  'troupe start forms a cluster on an IPv6-only network when TROUPE_HOST is set as in the Dockerfile and Kubernetes templates',
  async () => {
    const folder = project()
    const template = (name: string) =>
      readFileSync(join(root, 'packages/troupe/template', name), 'utf8')
    const host = /^ENV TROUPE_HOST=(.*)/m.exec(template('Dockerfile'))?.[1]
    expect(template('deploy/kubernetes.yaml')).toContain(`name: TROUPE_HOST, value: '${host}'`)
    const troupe = `${process.execPath} ${join(root, 'packages/troupe/bin/troupe.js')}`
    // Compose lets a node find its address, and Kubernetes passes it.
    const script = `set -e
    ip link set lo up
    ip link add eth0 type veth peer name eth1
    ip link set eth0 up; ip link set eth1 up
    ip address add fd00::7/64 dev eth0 nodad
    ${troupe} start --port 7070 & first=$!
    ${troupe} start --port 7071 --advertised-host fd00::7 & second=$!
    trap 'kill $first $second; wait; exit' TERM
    until ${troupe} status --json --url 'http://[fd00::7]:7070' 2>/dev/null | grep '"up".*"up"'; do sleep 0.3; done
    ${troupe} call counter a add 4711 --url http://127.0.0.1:7071
    wait`
    await using net = program(folder, ['unshare', '-Urn', 'sh', '-c', script], {
      TROUPE_HOST: host,
      TROUPE_STORE: '.troupe',
      TROUPE_SECRET: 'a secret that is long enough for a cluster',
      TROUPE_TOKEN: 'the-token-of-the-tests',
      TROUPE_DRAIN_MS: '0',
      TROUPE_LOG_LEVEL: 'error',
    })

    expect((await net.line('"members"')).match(/\[fd00::7\]:\d+/g)).toHaveLength(2)
    expect(await net.line('4711')).toBe('4711')
  },
)

it("troupe start applies the app's settings, unless environment variables override them", async () => {
  const folder = project()
  writeFileSync(
    join(folder, 'app.ts'),
    `import { defineApp } from 'troupe'
    const write = (fields, msg) => console.log(JSON.stringify({ ...fields, msg, isOwn: true }))
    const logger = { trace() {}, debug() {}, info: write, warn: write, error: write, child: () => logger }
    export default defineApp({
      name: 'shop',
      entities: {},
      settings: { logger, memoryBytesMax: 1234567, cluster: { host: '127.0.0.3', acceptablePauseMs: 23456 } },
      http: ({ cluster }) => (_, response) => response.end(cluster.self.address + ' ' + cluster.settings.acceptablePauseMs),
    })`,
  )
  const textOf = async (url: string) => await (await fetch(url)).text()
  const plain = await troupeStart(folder)
  expect(await textOf(plain.url)).toMatch(/^127\.0\.0\.3:\d+ 23456$/)
  expect(await textOf(`${plain.url}/_troupe/metrics`)).toMatch(
    /budget_limit_bytes\{.*"memory".*\} 1234567/,
  )
  expect((await plain.stop()).output).toContain('"msg":"node is ready","isOwn":true')

  // 4000 is also the default of the flag.
  await using flagged = await troupeStart(folder, {
    TROUPE_CLUSTER_HOST: '127.0.0.2',
    TROUPE_ACCEPTABLE_PAUSE_MS: '4000',
  })
  expect(await textOf(flagged.url)).toMatch(/^127\.0\.0\.2:\d+ 4000$/)
})
