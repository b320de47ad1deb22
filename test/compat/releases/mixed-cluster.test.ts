import { describe, expect, it } from 'vitest'
import { expectFormed, POLL, startRuntimeNode } from '../../processes/support/runtime-process.ts'
import { RELEASE } from './releases.ts'
import { bothSides } from './sides.ts'

describe(`a cluster with a node of release ${RELEASE}`, () => {
  const sides = bothSides()

  it.each([
    { founder: 'released', joiner: 'current', preset: 'default' },
    { founder: 'current', joiner: 'released', preset: 'local' },
  ] as const)(
    'a node on the $joiner code takes over actors and data when the founding node, on the $founder code, leaves',
    async ({ founder, joiner, preset }) => {
      const first = await startRuntimeNode(sides[founder].project, {
        name: founder,
        seeds: [],
        preset,
      })
      const beforeJoin = await first.run('write', 0)
      const seeds = [first.address]
      const second = await startRuntimeNode(sides[joiner].project, { name: joiner, seeds, preset })
      await expectFormed([first, second])
      expect(await second.run('read')).toEqual(beforeJoin)

      for (const node of [first, second]) {
        await expect
          .poll(async () => new Set(await node.run('hosts')), POLL)
          .toEqual(new Set([founder, joiner]))
        expect(await node.run('singleton')).toBe(founder)
      }

      // A majority of two nodes is both, so the other node has each confirmed write.
      for (const step of [1, 2, 3, 4]) {
        const [writer, reader] = step % 2 === 0 ? [first, second] : [second, first]
        const written = await writer.run('write', step)
        expect(written).not.toEqual(beforeJoin)
        expect(await reader.run('read')).toEqual(written)
      }
      expect(await second.run('digest')).toEqual(await first.run('digest'))

      const beforeLeave = await first.run('read')
      await first.run('leave')
      await expectFormed([second])
      expect(new Set(await second.run('hosts'))).toEqual(new Set([joiner]))
      expect(await second.run('read')).toEqual(beforeLeave)
      expect(await second.run('singleton')).toBe(joiner)
      expect(first.output()).not.toContain('singleton handover timed out')
    },
  )
})
