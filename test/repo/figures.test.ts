import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { root } from './repository.ts'

/** The rows of the first table under a heading, including its header. */
function tableUnder(file: string, heading: string) {
  const text = readFileSync(join(root, file), 'utf8').split(`\n## ${heading}\n`)[1]!
  return /(^\|.*\n)+/m.exec(text)![0].trim().split('\n')
}

const published = tableUnder('docs/reference/benchmarks.md', 'Beside the alternatives')

it("every decimal number in the README's Figures section appears in a table of docs/reference/benchmarks.md", () => {
  const read = (file: string) => readFileSync(join(root, file), 'utf8')
  const section = read('README.md').split('\n## Figures\n')[1]!.split('\n## ')[0]!
  const quoted = section.match(/\d+\.\d+/g)!
  const cells = read('docs/reference/benchmarks.md')

  expect(quoted.length).toBeGreaterThan(2)
  expect(
    quoted.filter((figure) => !cells.includes(`| ${figure} `)),
    'Quote in the README only figures that a table of docs/reference/benchmarks.md has',
  ).toEqual([])
})

it('each median ratio in the comparison table of docs/reference/benchmarks.md lies within its stated range', () => {
  for (const row of published.slice(2)) {
    const [, median, least, most] = /([\d.]+) \(([\d.]+) to ([\d.]+)\) \|$/.exec(row) ?? []
    expect(
      Number(least) <= Number(median) && Number(median) <= Number(most),
      `Write the ratio as "median (lowest to highest)" in: ${row}`,
    ).toBe(true)
  }
})
