import assert from 'node:assert/strict'
import { it } from 'vitest'
import { forSeeds } from '../../record/machines.test-support.ts'
import { RecentEntries } from './recent-entries.ts'

it('RecentEntries.since returns all entries after a position, or none if some of them have already been dropped', () => {
  forSeeds(15, (dice) => {
    const recent = new RecentEntries()
    let [last, kept] = [0, [] as string[]]
    for (let step = 0; step < 60; step++) {
      if (dice.oneIn(20)) assert.deepEqual(recent.clear(), kept.splice(0))
      if (dice.oneIn(8)) [last, kept] = [last + 1 + dice.below(3), []]
      const [length, size] = dice.pick([
        [0, 0],
        [1, 0],
        [3, 0],
        [600, 0],
        [1, 50_000],
        [1, 140_000],
      ] as const)
      const entries = Array.from({ length }, () => `${++last}`.padEnd(size))
      const earlier = recent.since(last - length - 1)
      const copy = [...earlier]
      recent.add(entries, last)
      assert.deepEqual(earlier, copy, 'a follower still holds these')
      kept = [...kept, ...entries].slice(-1_000)
      for (let characters = kept.join('').length; characters > 128 * 1024;)
        characters -= (kept.shift() as string).length
      for (const count of [-1, 0, 1, dice.below(1_200), kept.length, kept.length + 1])
        assert.deepEqual(
          recent.since(last - count),
          count > 0 && count <= kept.length ? kept.slice(-count) : [],
        )
    }
  })
})
