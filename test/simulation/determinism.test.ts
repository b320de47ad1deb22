import { describe, expect, it } from 'vitest'
import { hashesElsewhere } from './determinism-elsewhere.ts'
import { playStory } from './determinism-story.ts'
import { seeds as countOf } from './seeds.ts'

describe('the trace of a simulated cluster', () => {
  it('is the same for each seed in two processes with different hash seeds, time zones and locales', async () => {
    // No simulation of ours plays more than these by default.
    const seeds = Array.from({ length: countOf(100, 8) }, (_, i) => i + 1)

    const [here, there] = await Promise.all([
      hashesElsewhere(seeds, ['--hash-seed=1'], { TZ: 'UTC', LANG: 'C' }),
      hashesElsewhere(seeds, ['--hash-seed=2', '--stack-size=900'], {
        TZ: 'Asia/Tokyo',
        LANG: 'tr_TR.UTF-8',
      }),
    ])

    expect(new Set(here).size).toBe(seeds.length)
    expect(here[0]).toMatch(/^[0-9a-f]{16}$/)
    expect(there).toEqual(here)
  })

  it('does not depend on simulations that ran earlier in the same process', async () => {
    const elsewhere = hashesElsewhere([4])
    await playStory(5)

    const { traceHash, error } = await playStory(4)

    expect(error).toBeUndefined()
    expect([traceHash]).toEqual(await elsewhere)
  })

  it.each([1, 2, 3, 4, 5])('is the same when seed %i is run twice', async (seed) => {
    const first = await playStory(seed)
    const second = await playStory(seed)

    expect(first.error).toBeUndefined()
    expect(second).toMatchObject({
      traceHash: first.traceHash,
      steps: first.steps,
      virtualMs: first.virtualMs,
    })
  })

  it('differs between two runs of the same seed if the run reads a nondeterministic value from outside', async () => {
    let draws = 0
    const leak = (): number => draws++

    const first = await playStory(1, leak)
    const second = await playStory(1, leak)

    expect(second.traceHash).not.toBe(first.traceHash)
  })

  it('differs between seeds', async () => {
    const hashes = await Promise.all([1, 2, 3, 4, 5].map((seed) => playStory(seed)))

    expect(new Set(hashes.map(({ traceHash }) => traceHash)).size).toBe(5)
  })
})
