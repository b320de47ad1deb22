import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import * as crdt from '@troupe/crdt'
import { describe, expect, it } from 'vitest'
import {
  counterMap,
  type HistoryOptions,
  type Library,
  runHistory,
} from '../../crdt/counter-histories.ts'
import { checkoutOf, RELEASE } from './releases.ts'

describe(
  `a PNCounterMap that is shared with replicas on release ${RELEASE}`,
  { timeout: 120_000 },
  () => {
    it.each<[string, Partial<HistoryOptions>]>([
      ['counts exactly without removals', { hasRemovals: false }],
      ['resets exactly what a removal has seen', {}],
    ])("%s, while both sides take over each other's counts", async (_, options) => {
      const entry = join(checkoutOf(RELEASE), 'packages/crdt/dist/index.js')
      const libraries = [crdt, (await import(pathToFileURL(entry).href)) as Library]

      for (let seed = 1; seed <= 400; seed++) {
        const values = runHistory(seed, {
          libraries,
          create: counterMap,
          departure: 'Stop',
          ...options,
        })
        const counts = values.map((each) => [each.get('x') ?? 0, each.get('y') ?? 0])

        expect(counts.flat(), `seed ${seed}`).toEqual([0, 0, 0, 0, 0, 0])
      }
    })
  },
)
