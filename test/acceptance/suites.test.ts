import { expect, it } from 'vitest'
import { sourcesIn } from '../repo/repository.ts'
import { suites } from './suites.ts'

it('each test file listed in an acceptance suite exists', () => {
  const tests = sourcesIn(['packages', 'test']).filter(({ path }) => path.endsWith('.test.ts'))
  const named = suites.flatMap((suite) => ('files' in suite ? suite.files : []))
  expect(named.length).toBeGreaterThan(0)
  expect(named.filter((file) => !tests.some(({ path }) => path.includes(file)))).toEqual([])
})
