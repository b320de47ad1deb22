import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { root } from './repository.ts'

/** A row of the table: the promise, and the tests as `path` "words of the test's name". */
const rows = [
  ...readFileSync(join(root, 'test/guarantees.md'), 'utf8').matchAll(
    /^\| ([A-Z]\d+) \| (.+) \| (.+) \|$/gm,
  ),
].map(([, id = '', promise = '', tests = '']) => ({ id, promise, tests }))

describe('test/guarantees.md', () => {
  it('gives every guarantee a unique id', () => {
    const ids = rows.map(({ id }) => id)

    expect(ids.length).toBeGreaterThan(20)
    expect(
      ids.filter((id, i) => ids.indexOf(id) < i),
      'Give these rows of test/guarantees.md new ids',
    ).toEqual([])
  })

  it('names tests that exist', () => {
    for (const { id, tests } of rows) {
      const named = [...tests.matchAll(/`([^`]+\.test\.ts)`((?: ?"[^"]+",?)*)/g)]
      expect
        .soft(named.length, `Name a test file in row ${id} of test/guarantees.md`)
        .toBeGreaterThan(0)

      for (const [, file = '', names = ''] of named) {
        const path = join(root, file)
        expect
          .soft(existsSync(path), `${file} does not exist; update row ${id} of test/guarantees.md`)
          .toBe(true)
        const text = readFileSync(path, 'utf8')
        for (const [, name = ''] of names.matchAll(/"([^"]+)"/g)) {
          expect
            .soft(
              text.includes(name),
              `${file} has no test named like "${name}"; update row ${id} of test/guarantees.md`,
            )
            .toBe(true)
        }
      }
    }
  })
})
