/* oxlint-disable typescript/unbound-method -- the replaced methods are called with their `this` */
import { memoryStore, type PersistenceStore } from 'troupe/persistence'
import { afterEach, expect, it, vi } from 'vitest'
import { CallHistory } from '../../packages/troupe/src/record/history/call-history.ts'
import { ReceiptRows } from '../../packages/troupe/src/record/history/receipt-rows.ts'
import { seriesOf } from '../../packages/troupe/src/record/protocol.ts'
import { Attempts } from '../../packages/troupe/src/record/work/attempts.ts'
import { WorkDriver } from '../../packages/troupe/src/entity/work/work-driver.ts'
import { Caller } from '../../packages/troupe/src/entity/caller.ts'
import { useFixedSeeds } from '../kits/simulation.ts'
import { simulateWork } from './app-work.ts'
import { HAS_USUAL_SEEDS, mutants } from './seeds.ts'

afterEach(() => {
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
})

it('under faults, entity calls, sends and reminders are applied once and in order, and their bookkeeping rows are deleted', async () => {
  const reached = await simulateWork({ seeds: 3 })
  for (const rows of ['sendRows', 'reminderRows', 'receiptRows']) {
    if (HAS_USUAL_SEEDS) expect(reached[rows], rows).toBeGreaterThan(0)
    expect(reached[`${rows} ended`], rows).toBe(reached[rows])
  }
  if (!HAS_USUAL_SEEDS) return
  for (const situation of ['removed', 'dropped', 'purged'])
    expect(reached[situation], situation).toBeGreaterThan(0)
})

const WITHOUT: Record<string, readonly [failure: RegExp, disable: () => void]> = {
  'the numbers of a series': [
    /send \d+ of \d was applied twice|disturbed the sends of desk[^]*(\+ +(\d+),\n +\2,| (\d+),\n\+ +\3,)/,
    () => {
      const { decide } = CallHistory.prototype
      vi.spyOn(CallHistory.prototype, 'decide').mockImplementation(function (
        this: CallHistory,
        call,
        now,
      ) {
        return seriesOf(call.key?.id ?? '') ? undefined : decide.call(this, call, now)
      })
    },
  ],
  'the holders of nested calls': [
    /charged the wallet/,
    () => {
      const { send } = Caller.prototype
      vi.spyOn(Caller.prototype, 'send').mockImplementation(function (this: Caller, request) {
        const { key, chain } = request
        if (key === undefined || chain === undefined) return send.call(this, request)
        return send.call(this, { ...request, key: { id: key.id, until: key.until } })
      })
    },
  ],
  "the store's generation fence": [
    /was applied twice|differs from its history/,
    () => {
      const prototype = Object.getPrototypeOf(memoryStore()) as PersistenceStore
      const { write } = prototype
      vi.spyOn(prototype, 'write').mockImplementation(async function (this: unknown, change) {
        const outcome = await write.call(this, change)
        if (outcome.type !== 'Conflict' || outcome.generation === undefined) return outcome
        const fence = { ...change.fence!, generation: outcome.generation }
        return await write.call(this, { ...change, fence })
      })
    },
  ],
  'receipts in rows': [
    /applied twice|charged the wallet/,
    () => void vi.spyOn(ReceiptRows.prototype, 'found').mockReturnValue(),
  ],
  'stored attempts': [
    /ended \d+ nodes/,
    () => void vi.spyOn(Attempts.prototype, 'mustStore').mockReturnValue(false),
  ],
  'reminders before later calls': [
    /overtook a reminder/,
    () => void vi.spyOn(WorkDriver.prototype, 'runBefore').mockResolvedValue(true),
  ],
}

it.each(mutants(Object.entries(WITHOUT)))(
  'the simulation of calls, sends and reminders fails when a safeguard is disabled: %s',
  async (_, [failure, disable]) => {
    useFixedSeeds()
    // No second run for a trace.
    vi.stubEnv('TROUPE_BRIEF', '1')
    disable()
    await expect(simulateWork({ seeds: 20 })).rejects.toThrow(failure)
  },
)
