import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { root } from './repository.ts'

/** The rows of the first table under a heading, including its header. */
function tableUnder(file: string, heading: string) {
  const text = readFileSync(join(root, file), 'utf8').split(`\n## ${heading}\n`)[1]!
  return /(^\|.*\n)+/m.exec(text)![0].trim().split('\n')
}

const published = tableUnder('docs/benchmarks.md', 'Beside the alternatives')

it('quotes only rows of the benchmark table in the README', () => {
  const quoted = tableUnder('README.md', 'Figures')
  expect(quoted.length).toBeGreaterThan(2)
  expect(quoted.filter((row) => !published.includes(row))).toEqual([])
})

it('gives each ratio of that table with the range of its rounds', () => {
  for (const row of published.slice(2)) {
    const [, median, least, most] = /([\d.]+) \(([\d.]+) to ([\d.]+)\) \|$/.exec(row) ?? []
    expect(Number(least) <= Number(median) && Number(median) <= Number(most), row).toBe(true)
  }
})
