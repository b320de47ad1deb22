import { expect, it } from 'vitest'
import { sourcesIn } from './repository.ts'
import { FOR_RELEASES, ONLY_MUTANTS, SIZED, suitesOf, TAGGED } from './suites.ts'

it.each([
  ['test/actor/a.test.ts', '', ['quick']],
  ['test/actor/a.test.ts', "it('a', { tags: 'long' }, run)", ['quick', 'tagged']],
  ['test/actor/a.test.ts', "it('a', { tags: ['long'] }, run)", ['quick', 'tagged']],
  [
    'test/actor/a.test.ts',
    "import '../repo/sized.ts'; it('a', { tags: 'long' })",
    ['quick', 'long'],
  ],
  ['test/actor/a.long.test.ts', "it('a', { tags: 'long' }, run)", ['long']],
  ['test/processes/server/a.test.ts', "it('a', { tags: 'long' })", ['quick', 'tagged']],
  ['examples/auction/app.test.ts', '', ['quick']],
  ['test/simulation/a.test.ts', '', ['background']],
  ['test/simulation/a.long.test.ts', '', ['long']],
  ['test/processes/tools/a.long.test.ts', '', ['tools']],
  ['test/processes/system/a.long.test.ts', '', ['system']],
  ['test/compat/releases/a.test.ts', '', ['compat']],
])(
  "suitesOf selects a test file's suites from its path and content (path: %s; content: %j; suites: %j)",
  (file, text, suites) => {
    expect(suitesOf(file, text)).toEqual(suites)
  },
)

it('no test helper file uses the "long" tag or imports sized.ts', () => {
  const helpers = sourcesIn(['packages', 'apps', 'test']).filter(
    ({ path }) => !/\.test\.ts$|^test\/repo\/(sized|suites)\.ts$/.test(path),
  )
  expect(helpers.length).toBeGreaterThan(100)
  const found = helpers.filter(({ text }) => SIZED.test(text) || TAGGED.test(text))
  expect(
    found.map(({ path }) => path),
    'Move the tag or `sized` into the test file, because suites.ts selects files by their text',
  ).toEqual([])
})

it('every file in FOR_RELEASES and ONLY_MUTANTS exists and belongs to the long or background suite', () => {
  const long = sourcesIn(['test']).filter(({ path, text }) =>
    suitesOf(path, text).some((suite) => suite === 'long' || suite === 'background'),
  )
  expect(
    long.map(({ path }) => path),
    'Update FOR_RELEASES or ONLY_MUTANTS in test/repo/suites.ts',
  ).toEqual(expect.arrayContaining([...FOR_RELEASES, ...ONLY_MUTANTS]))
})
