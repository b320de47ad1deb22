import { expect, it } from 'vitest'
import type { Blocker } from './ask-tracker.ts'
import { HandOffAsks } from './hand-off-asks.ts'

it('HandOffAsks stops admitting external asks to a stalled shard once its handoff has lasted six handoff timeouts plus two handler timeouts', () => {
  const asks = new HandOffAsks(1_000, 30_000)
  const shard = 1
  const blocker = { isOriginal: false, isTracked: true, askedAt: 0 } as Blocker
  asks.begin(shard, 0)

  expect(asks.selectAsksToServe(shard, [blocker], true, 65_999).external).toBe(true)
  expect(asks.selectAsksToServe(shard, [blocker], true, 66_000).external).toBe(false)
})
