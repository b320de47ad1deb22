import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { root } from '../repo/repository.ts'
import { publicApi } from './public-api.ts'
import { FIXTURES } from './sets.ts'

const current = publicApi(root)
// Each release contains the API of those before it, so only the latest list is kept.
const released = readFileSync(join(FIXTURES, 'api.txt'), 'utf8').trim().split('\n')

it('the current public API contains every declaration of the released API', () => {
  const lines = new Set(current.lines)
  expect(released.length).toBeGreaterThan(8_000)
  expect(released.filter((line) => !lines.has(line))).toEqual([])
})

it('no public class has gained an @internal member since the latest release', () => {
  // A class that a second entry exports again has no new members.
  const withoutEntry = (line: string) => line.slice(line.indexOf(' ') + 1)
  const known = new Set(released.map(withoutEntry))
  expect(current.internal).toContain('replicator type DistributedData.isDurable')
  expect(
    current.internal.filter((line) => !known.has(withoutEntry(line))),
    'programs can call these members despite the tag; use a function that no public entry exports, such as one in spi',
  ).toEqual([])
})
