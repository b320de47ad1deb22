import { expect, it } from 'vitest'
import { DowningDriver } from './driver.ts'
import { node, split } from './downing.test-support.ts'

it('DowningDriver delays downing the other side until all members of its own side have sent a recent heartbeat', () => {
  const STABLE_AFTER_MS = 1_000
  const decisions: unknown[] = []
  let now = 0
  let silenceMs = 650
  const driver = new DowningDriver(
    {
      self: node('a'),
      log: { warn: () => {} },
      now: () => now,
      settings: { downing: {}, stableAfterMs: STABLE_AFTER_MS },
      membership: {
        isMember: true,
        gossip: split('abc', 'de'),
        confirmedExits: new Set(),
        downAll: () => [],
      },
      perform: () => {},
      publish: (events: unknown[]) => decisions.push(...events),
    } as never,
    { haveAllReplied: (silenceMaxMs: number) => silenceMs <= silenceMaxMs } as never,
  )
  const decidedAt = (at: number): number => {
    now = at
    driver.tick()
    return decisions.length
  }
  driver.onGossip(split('abc', 'de'))

  expect([1_000, 1_400, 1_600].map(decidedAt)).toEqual([0, 0, 0])
  // Somebody who fell silent before it was due is never taken for one of ours.
  silenceMs = 1_900
  expect(decidedAt(2_000)).toBe(0)
  silenceMs = 650
  expect(decidedAt(2_000)).toBe(1)
})
