import * as crdt from '@troupe/crdt'
import { describe, expect, it } from 'vitest'
import { sized } from '../repo/sized.ts'
import { counterMap, type HistoryOptions, nestedCounters, runHistory } from './counter-histories.ts'

const SEEDS = sized(400, 30)

describe.each([
  ['a PNCounterMap', counterMap],
  ['an ORMap of ResettableCounters', nestedCounters],
])('%s', { timeout: 300_000 }, (_, create) => {
  it.each<[string, Partial<HistoryOptions>]>([
    ['states arrive in any order', {}],
    ['the counts of stopped replicas are taken over and forgotten', { departure: 'Stop' }],
    ["an evicted replica's changes arrive after the takeover", { departure: 'Eviction' }],
  ])(
    'counts exactly what no removal has seen, and keeps no record of removed keys, if %s',
    (_title, options) => {
      for (let seed = 1; seed <= SEEDS; seed++) {
        const values = runHistory(seed, { libraries: [crdt], create, ...options })

        for (const { value } of values) expect(value.activeReplicas?.(), `seed ${seed}`).toEqual([])
      }
    },
  )
})
