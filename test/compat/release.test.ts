import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { readReplay, runSimulation } from '@troupe/testkit/simulation'
import { describe, expect, it } from 'vitest'
import { root } from '../repo/repository.ts'
import { expectCompatible, FIXTURES, RELEASES, unpack } from './fixture.ts'
import { publicApi } from './public-api.ts'
import { withFaults } from './replayed.ts'

describe.each(RELEASES)('release %s', (release) => {
  it('has no public API that the current build lacks', () => {
    const current = new Set(publicApi(root))
    const released = readFileSync(join(FIXTURES, release, 'api.txt'), 'utf8')
      .trim()
      .split('\n')
    expect(released.filter((line) => !current.has(line))).toEqual([])
  })

  it.each(['queue', 'crdts'] as const)(
    'wrote %s files that open whole and accept writes',
    (format) => expectCompatible(format, unpack(release, format)),
  )

  it('wrote replay files that still run', async () => {
    const { folder, expected } = unpack(release, 'replay')
    const file = join(folder, 'replay.json')
    const { seed, story } = readReplay(file)
    const result = await runSimulation(seed, {}, withFaults(expected.kinds), false, story)
    expect(result.error).toBeUndefined()
    expect(result.operations).toEqual({ letters: ['a', 'c'] })
    expect(result.story.plans).toEqual(JSON.parse(readFileSync(file, 'utf8')).story.plans)
  })
})
