import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { parseCatalog, readCatalog } from './catalog-file.ts'

const YAML = `# Prices are micro-dollars.
campaigns:
  - campaignId: 007
    maxCpmMicros: 5_000_000
    dailyBudgetMicros: "9000000"
    categories: [596]
    creatives:
sites:
  - siteId: news
    slots: [{ slotId: top, width: 300, height: 250 }]
`

it('parseCatalog converts YAML scalars to the types of their catalog fields', () => {
  const catalog = parseCatalog('c.yaml', YAML)
  expect(catalog).toMatchObject({
    campaigns: [
      {
        campaignId: '007',
        maxCpmMicros: 5e6,
        dailyBudgetMicros: 9e6,
        categories: ['596'],
        creatives: [],
      },
    ],
    sites: [{ pages: [{ url: '/', slots: [{ slotId: 'top' }] }] }],
  })
  expect(parseCatalog('c.json', JSON.stringify(catalog, null, '\t'))).toEqual(catalog)
})

const JSON_TEXT = JSON.stringify(parseCatalog('c.yaml', YAML), null, 2)
const fenced = (text: string): string => ['```yaml', text, '```', ''].join('\n')

it.each([
  ['a no-break space after a key', YAML.replace('campaigns:', 'campaigns:\u00A0')],
  ['no-break spaces in place of all spaces', YAML.replaceAll(' ', '\u00A0')],
  ['no-break spaces in JSON', JSON_TEXT.replaceAll('  ', '\u00A0\u202F')],
  [
    'JavaScript-style comments in YAML',
    `// Ann's ads\n${YAML.replace('5_000_000', '5_000_000 // $5')}`,
  ],
  [
    'JavaScript-style comments in JSON',
    `/* Our\nads */\n${JSON_TEXT.replaceAll('\n', ' // a "note"\n')}`,
  ],
  ['a Markdown fence', fenced(YAML)],
  ['a Markdown fence with CRLF line endings', fenced(YAML).replaceAll('\n', '\r\n')],
])('parseCatalog tolerates copy-and-paste artifacts: %s', (_, text) => {
  expect(parseCatalog('c', text)).toEqual(parseCatalog('c', YAML))
})

it.each([
  'Tea // Coffee',
  'Tea [EU] // Summer',
  '2026 // Summer',
  "Kids' // Summer",
  '"Tea, // 5:\u00A0/* a */"',
  'Green\u00A0tea',
  'Tea, // Coffee',
])("parseCatalog preserves // and no-break spaces inside the catalog's name: %s", (name) => {
  expect(parseCatalog('c', `// Ads\nname: ${name}\n${YAML}`).name).toBe(name.replaceAll('"', ''))
})

it.each([
  [YAML, fenced(YAML.replace('5_000_000', '-1')), /^c.yaml:5: .*maxCpmMicros/],
  [YAML, `Here it is\n${fenced(YAML)}`, /^c.yaml:2: .*Markdown fence/],
  ['    maxCpm', '\t\tmaxCpm', /^c.yaml:4: Tabs are not allowed/],
  [YAML, YAML.replaceAll('  ', '\t'), /Tabs are not allowed/],
  ['creatives:', 'status: Paused // for now', /^c.yaml:7: .*start a comment with #/],
  [
    '5_000_000',
    '-1',
    /^c.yaml:4: campaigns\[0\].maxCpmMicros: expected a whole number of micro-dollars/,
  ],
  ['"9000000"', '.inf', /^c.yaml:5: .*expected a whole number/],
  ['"9000000"', '50.00', /^c.yaml:5: .*ambiguous/],
  ['categories', 'categorys', /^c.yaml:6: .*categorys/],
  ['categories', 'siteAllowlist', /^c.yaml:6: .*expected the id of a site/],
  ['sites:', 'sites:\n  - siteId: news', /^c.yaml:10: .*already in use/],
  ['[596]', '[*later, &later a]', /^c.yaml:6: expected an anchor &later/],
  ['[596]', '&all [*all]', /^c.yaml:6: the alias \*all is inside its own anchor/],
  ['[596]', '[596', /^c.yaml:\d: .*expected JSON or YAML/],
  [YAML, Buffer.from(YAML, 'utf16le').toString(), /^c.yaml:1: .*save the file as UTF-8/],
  [YAML, 'id,bid\na,1', /^c.yaml:1: expected a JSON or YAML object/],
])(
  'parseCatalog rejects an invalid catalog with an error that describes the mistake (case %#)',
  (from, to, message) => {
    expect(() => parseCatalog('c.yaml', YAML.replace(from, to))).toThrow(message)
  },
)

it('parseCatalog keeps // inside a YAML block scalar, even if the YAML is wrapped in a Markdown fence', () => {
  expect(parseCatalog('c', fenced(`name: >-\n  a\n  // b\n${YAML}`)).name).toBe('a // b')
})

it('parseCatalog resolves YAML aliases of a scalar, a list and a merged map', () => {
  const text = `campaigns:
  - &tea { campaignId: tea, maxCpmMicros: &bid 5000000, dailyBudgetMicros: *bid, categories: &food [food] }
  - { <<: *tea, campaignId: coffee, categories: *food }
`
  expect(parseCatalog('c', text).campaigns[1]).toMatchObject({
    campaignId: 'coffee',
    dailyBudgetMicros: 5e6,
    categories: ['food'],
  })
})

it.each([
  ['on the main thread', '# café'],
  ['in a worker', '# café *'],
])(
  'readCatalog reads UTF-16, and refuses a stray byte in UTF-8 (parsed %s)',
  async (_, comment) => {
    using folder = mkdtempDisposableSync(join(tmpdir(), 'troupe-catalog-'))
    const file = join(folder.path, 'ads.yaml')
    writeFileSync(file, `\uFEFFname: grün\n${comment}\n`, 'utf16le')
    expect((await readCatalog(file)).name).toBe('grün')

    writeFileSync(
      file,
      Buffer.concat([Buffer.from('name: grün\n'), Buffer.from(comment, 'latin1')]),
    )
    await expect(readCatalog(file)).rejects.toMatchObject({
      code: 'INVALID_SCENARIO',
      message: `${file} is not valid UTF-8 in line 2; save it as UTF-8`,
    })
  },
)
