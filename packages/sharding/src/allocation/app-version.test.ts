import { expect, it } from 'vitest'
import { compareVersions } from './least-shards.ts'

it.each([
  ['1.9.0', '1.10.0'],
  ['0.0.0', '1'],
  ['1.2', '1.2.1'],
  ['2026-11-30', '2026-12-01'],
  ['1.0.0-alpha', '1.0.0-beta'],
])('compareVersions orders version %s before version %s', (older, newer) => {
  expect(compareVersions(older, newer)).toBeLessThan(0)
  expect(compareVersions(newer, older)).toBeGreaterThan(0)
  expect(compareVersions(newer, newer)).toBe(0)
})
