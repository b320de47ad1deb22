import type { TimerTask } from '@troupe/actor'
import { describe, expect, it } from 'vitest'
import type { Environment } from '../environment.ts'
import type { Dissemination } from '../exchange/dissemination.ts'
import type { Entry } from '../table/replica-table.ts'
import { PendingWrites } from './pending-writes.ts'

/** Starts `count` writes to each key, for the peers `a` and `b`, which stay silent. A message holds 100 changes. */
function pendingWrites(names: readonly string[], count: number) {
  const timers: TimerTask[] = []
  const sent: string[] = []
  const outcomes: string[] = []
  let now = 0
  const env = {
    now: () => now,
    timers: { start: (task: TimerTask) => timers.push(task), cancel() {} },
  }
  const dissemination = {
    fastestFirst: (others: string[]) => others,
    peer: () => undefined,
    hasAcknowledged: () => false,
    sendAheadOfBacklog(node: string, { name }: Entry, { from }: { from: number }) {
      sent.push(`${name} ${from} to ${node}`)
      return from + 100
    },
  }
  const writes = new PendingWrites(
    env as unknown as Environment,
    dissemination as unknown as Dissemination,
  )
  for (const name of names) {
    for (let from = 0; from < count; from++) {
      const plan = {
        from,
        upTo: from + 1,
        others: ['a', 'b'],
        needed: 1,
        timeoutMs: 1_000,
        isMajority: false,
      }
      writes.start({ ...plan, entry: { name } as Entry, done: (outcome) => outcomes.push(outcome) })
    }
  }
  /** Fires the `due` oldest retry timers at the time `at`, and returns the messages sent. */
  const retry = (at: number, due = Infinity): string[] => {
    now = at
    for (const task of timers.splice(0, due)) task.fire(0)
    return sent.splice(0)
  }
  return { writes, retry, outcomes }
}

describe('PendingWrites', () => {
  it('resends each change once to each peer, in every round of retries that are due together', () => {
    const { retry } = pendingWrites(['x', 'y'], 150)
    const round = ['x 0', 'x 100', 'y 0', 'y 100'].flatMap((each) => [
      `${each} to a`,
      `${each} to b`,
    ])

    expect([retry(200), retry(400)]).toEqual([round, round])
  })

  it('resends a write if the retry that included it is older than a twentieth of the timeout', () => {
    const { retry } = pendingWrites(['x'], 3)

    expect([retry(200, 1), retry(249, 1), retry(250, 1)]).toEqual([
      ['x 0 to a', 'x 0 to b'],
      [],
      ['x 2 to a', 'x 2 to b'],
    ])
  })

  it('completes all writes that a shared retry included, once a peer acknowledges it', () => {
    const { writes, retry, outcomes } = pendingWrites(['x'], 150)
    retry(200)
    writes.ackReceived('a', { name: 'x', from: 0, upTo: 100 } as Parameters<
      typeof writes.ackReceived
    >[1])

    expect(outcomes).toEqual(Array.from({ length: 100 }, () => 'Success'))
  })
})
