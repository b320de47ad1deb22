import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { expect, it } from 'vitest'
import { filesIn } from '../repo/repository.ts'
import { type Fixture, FIXTURES, FORMATS, SETS, setsOf } from './sets.ts'

const fixtures = Object.keys(FORMATS) as Fixture[]
const fixturesIn = (set: string) =>
  readdirSync(join(FIXTURES, set)).map((name) => name.replace(/-postgres$/, ''))

/** The names of the JSON fields and SQL objects in a fixture, in either kind of store. */
function namesIn(set: string, fixture: Fixture): string[] {
  return [fixture, `${fixture}-postgres`]
    .map((name) => join(FIXTURES, set, name))
    .filter((folder) => existsSync(folder))
    .flatMap((folder) => filesIn(folder))
    .flatMap((file) => {
      const bytes = file.endsWith('.gz') ? gunzipSync(readFileSync(file)) : readFileSync(file)
      const text = bytes
        .toString('latin1')
        .replaceAll(/\\x([\da-f]+)/g, (_, hex) => Buffer.from(hex, 'hex').toString('latin1'))
      return text.match(/"[a-zA-Z]+":|^CREATE [A-Z ]+[\w.]+/gm) ?? []
    })
}

it('setsOf selects every recorded compatibility fixture when its `all` option is set', () => {
  for (const set of SETS) {
    const run = fixtures.filter((fixture) => setsOf(fixture, { all: true }).includes(set))
    expect(new Set(run), set).toEqual(new Set(fixturesIn(set)))
  }
})

it('by default, setsOf selects for each fixture the releases listed in FORMATS plus the newest release', () => {
  for (const fixture of fixtures)
    expect(setsOf(fixture, { all: false }), fixture).toEqual([
      ...new Set([...FORMATS[fixture], SETS.at(-1)]),
    ])
})

it.each(fixtures)(
  'the default releases cover the JSON fields and SQL objects that the other releases recorded (fixture: %s)',
  (fixture) => {
    const selected = setsOf(fixture, { all: false })
    const covered = new Set(selected.flatMap((set) => namesIn(set, fixture)))

    expect(covered.size).toBeGreaterThan(0)
    for (const set of SETS.filter((each) => !selected.includes(each)))
      expect(
        [...new Set(namesIn(set, fixture))].filter((name) => !covered.has(name)),
        `add ${set} to FORMATS in sets.ts`,
      ).toEqual([])
  },
)
