import { expect, it, vi } from 'vitest'
import { ReceiptLog } from '../../packages/troupe/src/record/history/receipt-log.ts'
import { Sessions } from '../../packages/troupe/src/record/history/sessions.ts'
import { useFixedSeeds } from '../kits/simulation.ts'
import { simulateBank } from './app-bank.ts'
import { mutants, seeds } from './seeds.ts'

it('a bank app conserves money, applies no call twice and loses no reminder under faults', async () => {
  const { confirmed, refused, unknown, rerun } = await simulateBank({ seeds: seeds(20, 8) })
  expect(confirmed).toBeGreaterThan(refused + unknown)
  expect(rerun).toBeGreaterThan(0)
})

it.each(
  mutants([
    ['calling nodes', Sessions],
    ['sends and outside clients', ReceiptLog],
  ] as const),
)(
  'the bank simulation detects a call applied twice when deduplication is disabled for %s',
  async (_, { prototype }) => {
    const find = vi.spyOn(prototype, 'find').mockReturnValue(undefined)
    try {
      useFixedSeeds()
      await expect(simulateBank({ seeds: 50, shrinkRunsMax: 0 })).rejects.toThrow(
        /applied twice|the repeats of/,
      )
    } finally {
      find.mockRestore()
    }
  },
)
