import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { root, sourcesIn } from '../repo/repository.ts'
import { mutants } from './index.ts'

// `node scripts/mutants.mjs` plants them; this only keeps the list in step with the code.

describe('the list of mutants', () => {
  it('has a unique name for each mutant', () => {
    const names = mutants.map(({ name }) => name)
    expect(new Set(names).size).toBe(names.length)
  })

  it("has a search string for each mutant that matches exactly one place in that mutant's file", () => {
    for (const { file, search, replacement } of mutants) {
      expect.soft(existsSync(join(root, file)), file).toBe(true)
      const text = readFileSync(join(root, file), 'utf8')
      expect
        .soft(text.split(search).length - 1, `${file} has ${JSON.stringify(search)} so often`)
        .toBe(1)
      expect.soft(replacement).not.toBe(search)
    }
  })

  it("cites a bug report for a mutant only if one of that mutant's test files also cites it", () => {
    const files = sourcesIn(['packages', 'test']).filter(({ path }) => path.endsWith('.test.ts'))
    for (const { report, tests } of mutants) {
      if (report === undefined) continue
      const number = report.split(' ').at(-1) ?? ''
      const own = files.filter(({ path }) => tests.some((each) => path.includes(each)))
      expect
        .soft(
          own.some(({ text }) => text.includes(number)),
          report,
        )
        .toBe(true)
    }
  })

  it('names only test files that exist', { tags: 'long' }, () => {
    const paths = sourcesIn(['apps', 'packages', 'test']).map(({ path }) => path)
    const isThere = (filter: string): boolean =>
      paths.some((path) => path.endsWith('.test.ts') && path.includes(filter))
    expect(mutants.flatMap(({ tests }) => tests).filter((filter) => !isThere(filter))).toEqual([])
  })
})
