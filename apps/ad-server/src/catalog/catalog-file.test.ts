import { expect, it } from 'vitest'
import { parseCatalog } from './catalog-file.ts'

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

it('reads YAML as it is typed, and the same catalog from JSON', () => {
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

it.each([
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
  ['[596]', '[596', /^c.yaml:\d: .*expected JSON or YAML/],
  [YAML, 'id,bid\na,1', /^c.yaml:1: expected a JSON or YAML object/],
])('refuses a mistake with its line (%#)', (from, to, message) => {
  expect(() => parseCatalog('c.yaml', YAML.replace(from, to))).toThrow(message)
})
