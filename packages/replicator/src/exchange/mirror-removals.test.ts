import { VersionedMap } from '@troupe/crdt/spi'
import { describe, expect, it } from 'vitest'
import { Entry } from '../table/replica-table.ts'
import { MirrorRemovals } from './mirror-removals.ts'

const MINUTE = 60_000

/** A mirror whose removals have the wall-clock time 0. */
function start() {
  const stamp = () => ({ wallMs: 0, counter: 0, replica: 'a' })
  const map = VersionedMap.create({ id: 'a', stamp, observe: () => true })
  const mirrors = new Set([new Entry('mirror', VersionedMap, map)])
  const removals = new MirrorRemovals()
  return {
    map,
    removals,
    remove: (id: string) => map.setVersion(id, { era: 0, generation: 0, revision: 1 }, undefined),
    /** Returns the number of tombstones afterwards. */
    tickAt: (minutes: number, isAcknowledged = true) => {
      removals.tick(mirrors, minutes * MINUTE, minutes * MINUTE, () => isAcknowledged)
      return map.tombstones
    },
  }
}

describe('MirrorRemovals', () => {
  it('drops a tombstone after 70 minutes', () => {
    const { remove, tickAt } = start()
    remove('vase')

    expect([0, 65, 70].map((minutes) => tickAt(minutes))).toEqual([1, 1, 0])
  })

  it('keeps a tombstone from a slow clock through a whole calm period, even if it is sent again', () => {
    const { map, remove, tickAt } = start()
    tickAt(100)
    remove('vase')

    expect(tickAt(105)).toBe(1)
    map.renewRemovals()
    expect(tickAt(110)).toBe(0)
  })

  it('begins a new calm period after an interruption', () => {
    const { removals, remove, tickAt } = start()
    remove('vase')
    tickAt(0)
    removals.interrupt()

    expect([100, 104, 105].map((minutes) => tickAt(minutes))).toEqual([1, 1, 0])
  })

  it('keeps tombstones while a peer has not acknowledged older changes', () => {
    const { remove, tickAt } = start()
    remove('vase')

    expect([tickAt(0), tickAt(100, false), tickAt(105)]).toEqual([1, 1, 0])
  })
})
