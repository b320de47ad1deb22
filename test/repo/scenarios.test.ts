import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { root } from './repository.ts'

/** The rows of a table: the last column names tests as `path` "words of the test's name". */
function rowsOf(file: string) {
  return readFileSync(join(root, file), 'utf8')
    .split('\n')
    .filter((line) => line.startsWith('| ') && line.includes('.test.ts'))
    .map((line) => {
      const columns = line.split(' | ')
      return { scenario: columns[0] ?? '', tests: columns.at(-1) ?? '' }
    })
}

/** Numbers of reports; and the names of scenarios that are played as a whole, under the name they have elsewhere. */
function referencesIn(file: string, scenario: string): readonly string[] {
  const reports = scenario.match(/#\d+/g) ?? []
  const isPlayed = file === 'test/simulation/membership.md'
  return [...reports, ...(isPlayed ? (scenario.match(/\b\w+Spec\b/g) ?? []) : [])]
}

describe.each([
  ['test/actor/README.md', 50],
  ['test/cluster/README.md', 50],
  ['test/replicator/README.md', 30],
  ['test/sharding/README.md', 30],
  ['test/simulation/membership.md', 50],
])('the scenario table in %s', (file, scenarios) => {
  const rows = rowsOf(file)

  it('has more rows than the expected minimum', () => {
    expect(rows.length, `Restore the rows of ${file}, or the table's format`).toBeGreaterThan(
      scenarios,
    )
  })

  it('cites only bug reports that the test files of the same row also cite', () => {
    for (const { scenario, tests } of rows) {
      const texts = [...tests.matchAll(/`([^`]+\.test\.ts)`/g)].map(([, test = '']) =>
        readFileSync(join(root, test), 'utf8'),
      )
      const isNamed = (word: string): boolean =>
        texts.some((text) => new RegExp(String.raw`${word}\b`).test(text))
      expect
        .soft(
          referencesIn(file, scenario).filter((each) => !isNamed(each)),
          `Cite these in a test of their row, or remove them from ${file}`,
        )
        .toEqual([])
    }
  })

  it('names tests that exist', () => {
    for (const { tests } of rows) {
      const named = [...tests.matchAll(/`([^`]+\.test\.ts)`((?: ?"[^"]+",?)*)/g)]
      expect.soft(named.length, `Name a test file in each row of ${file}`).toBeGreaterThan(0)

      for (const [, test = '', names = ''] of named) {
        expect
          .soft(existsSync(join(root, test)), `${test} does not exist; update its row in ${file}`)
          .toBe(true)
        const text = readFileSync(join(root, test), 'utf8')
        for (const [, name = ''] of names.matchAll(/"([^"]+)"/g)) {
          expect
            .soft(
              text.includes(name),
              `${test} has no test named like "${name}"; update its row in ${file}`,
            )
            .toBe(true)
        }
      }
    }
  })
})
