import type { Due, DueQuery } from '@troupe/persistence'
import { describe, expect, it } from 'vitest'
import type { Environment } from '../environment.ts'
import { Scheduler } from './scheduler.ts'

/** Runs one scan of `count` due entities, on a store that needs no I/O. Calls `onYield` when the scan sleeps. */
async function scan(count: number, onYield: (shutdown: { reason?: string }) => void = () => {}) {
  const shutdown: { reason?: string } = {}
  const woken: number[] = []
  /** The number of entries that the scan has read in each turn of the event loop. */
  const turns = [0]
  let read = 0
  const due = async ({ limit }: DueQuery): Promise<Due[]> => {
    const length = Math.min(limit ?? count, count - read)
    turns[turns.length - 1]! += length
    return Array.from({ length }, () => ({ id: `order|${read++}`, dueAt: 0 }))
  }
  const ask = async (id: string) => (woken.push(Number(id)), { type: 'Result' })
  await new Promise<void>((resolve) => {
    const environment = {
      hasDueIndex: true,
      persistence: { due },
      system: { platform: {} },
      get hasStoppedServing() {
        return shutdown.reason !== undefined
      },
      cluster: { self: { uid: 'a' }, state: { leader: { uid: 'a' }, members: [] } },
      caller: { types: new Map(), ref: (_: string, id: string) => ({ ask: () => ask(id) }) },
      timers: {
        now: () => 0,
        elapsed: () => 0,
        sleep: async () => (turns.push(0), onYield(shutdown)),
        idle: () => new Promise(() => resolve()),
      },
    }
    new Scheduler(environment as unknown as Environment).start()
  })
  return { turns, woken }
}

describe('Scheduler', () => {
  it('yields to the event loop after each 2,000 entries of a scan, and wakes the entities in order', async () => {
    const { turns, woken } = await scan(5_200)

    expect(turns).toEqual([2_000, 2_000, 1_200])
    expect(woken).toEqual(Array.from({ length: 5_200 }, (_, i) => i))
  })

  it('reads no further page if the node has stopped serving while the scan yielded', async () => {
    const { turns } = await scan(5_200, (shutdown) => (shutdown.reason = 'Stop'))

    expect(turns).toEqual([2_000, 0])
  })
})
