import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it, onTestFinished } from 'vitest'
import { mayFitAsYaml } from '../../../apps/ad-server/src/catalog/heap-estimate.ts'
import { type Command, startBuilt } from '../support/start-command.ts'

const folder = mkdtempSync(join(tmpdir(), 'troupe-catalog-'))
const file = join(folder, 'ads')
afterAll(() => rmSync(folder, { recursive: true, force: true }))

function start(text: string, heapMb = 64, store = mkdtempSync(join(folder, 'store-'))): Command {
  writeFileSync(file, text)
  const flags =
    'node --host 127.0.0.1 --port 0 --admin-token the-admin-token-of-this-test --catalog'.split(' ')
  const node = startBuilt([...flags, file, '--store', store], {
    NODE_OPTIONS: `--max-old-space-size=${heapMb}`,
  })
  onTestFinished(async () => {
    node.process.kill('SIGKILL')
    await node.ended
  })
  return node
}

/** Returns the lines with which the command refuses the catalog. */
async function refusalOf(text: string): Promise<string[]> {
  const { code, stderr } = await start(text).ended
  expect(code, stderr).toBe(1)
  return stderr.replaceAll(file, 'ads').trimEnd().split('\n')
}

async function adminOf(
  node: Command,
): Promise<(path: string, method?: string) => Promise<Response>> {
  const [, port] = await node.says(/"port":(\d+).*node is ready/)
  const headers = { authorization: 'Bearer the-admin-token-of-this-test' }
  return (path, method = 'GET') =>
    fetch(`http://127.0.0.1:${port}/v1/admin${path}`, { method, headers })
}

const times = <T>(length: number, make: (i: number) => T): T[] =>
  Array.from({ length }, (_, i) => make(i))
const json = (count: number, pageOf: (i: number) => object, indent = 0): string =>
  JSON.stringify({ sites: [{ siteId: 'news', pages: times(count, pageOf) }] }, null, indent)
const page = (i: number): object => ({ url: `/${i}`, weight: 2 })
const yaml = (count: number, comment = ''): string =>
  `sites:\n- siteId: news\n  pages: &pages\n${times(count, (i) => `  - { url: /${i}, weight: 2 }${comment}\n`).join('')}`

const creatives = (count: number): string =>
  JSON.stringify({
    campaigns: times(count / 200, (i) => ({
      campaignId: `c${i}`,
      maxCpmMicros: 1_000_000,
      dailyBudgetMicros: 1_000_000,
      creatives: times(200, (j) => ({
        creativeId: `ad-${200 * i + j}`,
        width: 300,
        height: 250,
        landingUrl: `https://shop.example/${200 * i + j}`,
      })),
    })),
  })

const RAISE = 'raise the limit, as with NODE_OPTIONS=--max-old-space-size=128'
const STRICT = `ads: unless it is strict JSON, the file is too large for a heap of 64 MB; correct it, or ${RAISE}`
const AS_YAML = `ads: as YAML, the catalog is too large for a heap of 64 MB; convert it to plain JSON, remove items, or ${RAISE}`

describe('an ad server with a 64 MB heap', { timeout: 116_000 }, () => {
  it('rejects a large JSON catalog and reports the path of its only invalid value', async () => {
    const text = json(25_000, (i) => (i === 24_999 ? { url: '/last', weight: 'high' } : page(i)))
    expect(await refusalOf(text)).toEqual([
      'ads: sites[0].pages[24999].weight: Invalid input: expected number, received string',
      STRICT,
    ])
  })

  it('reports the line of an invalid JSON value if the catalog is small enough for the YAML parser', async () => {
    const text = json(2_000, (i) => (i === 1_999 ? { url: 'last' } : page(i)), 2)
    expect(await refusalOf(text)).toEqual([
      expect.stringMatching(/^ads:8003: sites\[0\].pages\[1999\].url: .*expected an http/),
    ])
  })

  it.each([
    ['invalid values', (i: number) => ({ url: `page ${i}`, weight: 0, size: 1 }), 'pages[0].url: '],
    ['the same URL', () => page(0), 'pages[1].url: "/0" is already in use'],
  ])(
    'reports only the first ten errors if every page entry in a large catalog has %s',
    async (_, pageOf, first) => {
      const lines = await refusalOf(json(25_000, pageOf))
      expect(lines[0]).toContain(`ads: sites[0].${first}`)
      expect(lines.slice(10)).toEqual([STRICT])
    },
  )

  it('rejects a large JSON catalog with a syntax error and reports the line', async () => {
    expect(await refusalOf(json(25_000, page, 2).replace('"/24999",', '"/24999"'))).toEqual([
      expect.stringMatching(/^ads:100004: Expected ',' or '}'/),
      STRICT,
    ])
  })

  it('rejects an ambiguous amount in a large JSON catalog', async () => {
    const campaigns = `{"campaigns":[{"campaignId":"a","maxCpmMicros":5000000,"dailyBudgetMicros":50.00}],`
    for (const pages of [5_000, 25_000]) {
      const lines = await refusalOf(json(pages, page).replace('{', campaigns))
      expect(lines[0]).toContain('ads:1: dailyBudgetMicros: 50.00 is ambiguous')
    }
  })

  it('rejects the ambiguous amount 50.00 in a JSON catalog that has an asterisk in a string', async () => {
    const campaign = '"campaignId": "a*", "maxCpmMicros": 5000000, "dailyBudgetMicros": 50.00'
    expect(await refusalOf(`{ "campaigns": [{ ${campaign} }] }`)).toEqual([
      expect.stringContaining('ads:1: dailyBudgetMicros: 50.00 is ambiguous'),
    ])
  })

  it('rejects a catalog with too many objects and suggests a higher heap limit', async () => {
    expect(await refusalOf(json(300_000, page))).toEqual([
      `ads: the catalog is too large for a heap of 64 MB; remove items, or ${RAISE}`,
    ])
  })

  it('rejects a catalog that is small enough to parse but too large to import', async () => {
    expect(await refusalOf(creatives(37_400))).toEqual([
      `ads: the catalog is too large for a heap of 64 MB; remove items, or ${RAISE}`,
    ])
    const admin = await adminOf(start(creatives(22_000)))
    expect(await (await admin('/campaigns/c109/creatives')).text()).toContain('ad-21999')
  })

  it('pauses and resumes a campaign in the largest catalog that it accepts', async () => {
    const admin = await adminOf(start(creatives(23_000)))
    for (const action of ['pause', 'resume', 'pause'])
      expect((await admin(`/campaigns/c0/${action}`, 'POST')).status).toBe(200)
    expect(await refusalOf(creatives(23_400))).toEqual([
      `ads: the catalog is too large for a heap of 64 MB; remove items, or ${RAISE}`,
    ])
  })

  it('rejects a catalog reload if the old and new versions do not fit in the heap together', async () => {
    const admin = await adminOf(start(json(16_000, page)))
    expect((await admin('/catalog/reload', 'POST')).status).toBe(200)
    writeFileSync(file, json(16_001, page))
    expect(await (await admin('/catalog/reload', 'POST')).text()).toContain(
      'beside the current one, the catalog is too large for a heap of 64 MB',
    )
    expect(await (await admin('/catalog')).json()).toHaveProperty('sites.0.pages.length', 16_000)
  })

  it('fails to start if a changed catalog file and the stored catalog do not fit in the heap together', async () => {
    const store = mkdtempSync(join(folder, 'store-'))
    for (let run = 0; run < 2; run++) {
      const node = start(creatives(19_000), 64, store)
      const admin = await adminOf(node)
      expect(await (await admin('/campaigns/c94/creatives')).text()).toContain('ad-18999')
      node.process.kill('SIGINT')
      expect((await node.ended).code).toBe(0)
    }
    const { code, stderr } = await start(creatives(19_200), 64, store).ended
    expect(code).toBe(1)
    expect(stderr).toContain(
      `beside the current one, the catalog is too large for a heap of 64 MB; remove items, or ${RAISE}`,
    )
  })

  it('rejects a YAML catalog whose expanded aliases would fill the heap, and suggests a higher heap limit', async () => {
    const sites = times(1_000, (i) => `- { siteId: s${i}, pages: *pages }\n`).join('')
    expect(await refusalOf(yaml(1_000) + sites)).toEqual([
      `ads:1: the catalog is too large for a heap of 64 MB; remove items, or ${RAISE}`,
    ])
  })

  it('rejects a YAML catalog that passes the size estimate but exhausts the heap during parsing', async () => {
    // The estimate does not count the maps that are nested in a map.
    const text = times(12_000, (i) => `k${i}:\n a:\n  b:\n   c:\n    d:\n`).join('')
    expect(mayFitAsYaml(text, 64 * 2 ** 20)).toBe(true)
    expect(await refusalOf(text)).toEqual([AS_YAML])
  })

  it('rejects a YAML catalog that is too large, and suggests a heap limit with which that catalog loads', async () => {
    expect(await refusalOf(yaml(16_000))).toEqual([AS_YAML])
    const admin = await adminOf(start(yaml(16_000), 128))
    expect(await (await admin('/catalog')).json()).toHaveProperty('sites.0.pages.length', 16_000)
  })

  it.each([
    ['mostly comments', yaml(2_000, ` # ${'a note, '.repeat(2_500)}`)],
    [
      'JSON with numbers written as strings',
      json(2_000, (i) => ({ ...page(i), weight: '2', slots: null }), 2),
    ],
  ])(
    'retains the loaded catalog when a reload is rejected as too large (loaded catalog: %s)',
    async (_, text) => {
      const admin = await adminOf(start(text))
      writeFileSync(file, yaml(16_000))
      const reload = await admin('/catalog/reload', 'POST')
      expect(reload.status).toBe(400)
      expect(await reload.text()).toContain('as YAML, the catalog is too large')
      expect(await (await admin('/catalog')).json()).toMatchObject({
        sites: [{ pages: times(2_000, page) }],
      })
    },
  )
})

it(
  'an ad server with a 256 MB heap imports 200,000 creatives, and pauses and resumes a campaign',
  { timeout: 240_000 },
  async () => {
    const admin = await adminOf(start(creatives(200_000), 256))
    for (const action of ['pause', 'resume'])
      expect((await admin(`/campaigns/c999/${action}`, 'POST')).status).toBe(200)
  },
)

it(
  'an ad server with a 68 MB heap starts with an outdated file of 24,000 creatives, and skips it',
  { timeout: 116_000 },
  async () => {
    const store = mkdtempSync(join(folder, 'store-'))
    const first = start(creatives(24_000), 160, store)
    const admin = await adminOf(first)
    writeFileSync(file, creatives(23_800))
    expect((await admin('/catalog/reload', 'POST')).status).toBe(200)
    first.process.kill('SIGINT')
    await first.ended

    const second = start(creatives(24_000), 68, store)
    await second.says(/the catalog file is an older copy/)
    expect((await (await adminOf(second))('/campaigns/c119')).status).toBe(404)
  },
)
