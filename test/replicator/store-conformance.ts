import type { DurableStore } from '@troupe/replicator'
import { describe, expect, it } from 'vitest'

/**
 * What every store of durable keys has to do. `open` opens the same records again and again, as a node
 * does that restarts; `reset` begins with none.
 */
export function aDurableStore(name: string, reset: () => () => DurableStore): void {
  const recordsOf = async (store: DurableStore): Promise<unknown> =>
    [...(await store.load())]
      .map(([id, record]) => [id, new TextDecoder().decode(record)] as const)
      .toSorted(([a], [b]) => a - b)
  const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)

  describe(name, () => {
    it('loads no records when it is new', async () => {
      const store = reset()()
      expect(await recordsOf(store)).toEqual([])
      await store.close()
    })

    it('returns the latest version of each written record after it is reopened', async () => {
      const open = reset()
      const first = open()
      await first.load()
      await first.write(
        new Map([
          [0, bytes('format')],
          [1, bytes('one')],
          [2 ** 40, bytes('')],
        ]),
      )
      await first.write(
        new Map([
          [1, bytes('another one')],
          [2, bytes('two')],
        ]),
      )
      await first.close()
      const second = open()

      expect(await recordsOf(second)).toEqual([
        [0, 'format'],
        [1, 'another one'],
        [2, 'two'],
        [2 ** 40, ''],
      ])
      await second.close()
    })

    it('deletes records, and ignores the deletion of an id that was never written', async () => {
      const open = reset()
      const first = open()
      await first.load()
      await first.write(
        new Map([
          [1, bytes('one')],
          [2, bytes('two')],
        ]),
      )
      await first.write(
        new Map([
          [1, undefined],
          [7, undefined],
        ]),
      )
      await first.close()
      const second = open()

      expect(await recordsOf(second)).toEqual([[2, 'two']])
      await second.close()
    })

    it('keeps the last version of a 300 KB record that is overwritten many times', async () => {
      const open = reset()
      const first = open()
      await first.load()
      const large = 'x'.repeat(300_000)
      for (let i = 0; i < 30; i++) await first.write(new Map([[1, bytes(`${i}${large}`)]]))
      await first.close()
      const second = open()

      expect(await recordsOf(second)).toEqual([[1, `29${large}`]])
      await second.close()
    })
  })
}
