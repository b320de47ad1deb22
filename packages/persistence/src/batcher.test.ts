import { expect, it } from 'vitest'
import { Batcher } from './batcher.ts'

it('groups calls that arrive during a batch, and never sends one that has timed out', async () => {
  const batches: (readonly string[])[] = []
  let now = 0
  let resume: (() => void) | undefined
  const stall = new Promise<void>((resolve) => (resume = resolve))
  const batcher = new Batcher<string, string>({
    run: (items) => (batches.push(items), stall.then(() => items)),
    batchesMax: 1,
    soon: (flush) => void Promise.resolve().then(flush),
    now: () => now,
    timeoutMs: () => 10,
  })
  const first = batcher.add('first', 1)
  await Promise.resolve()
  const late = batcher.add('late', 1)
  now = 10
  const rest = [batcher.add('a', 1), batcher.add('b', 1), batcher.add('large', 2 ** 23)]
  await expect(late).rejects.toThrow('was not sent')
  resume?.()
  await batcher.drain()

  expect(batches).toEqual([['first'], ['a', 'b'], ['large']])
  expect(await Promise.all([first, ...rest])).toEqual(batches.flat())
})

it('sends an item that has only waited for a process pause', async () => {
  let now = 0
  const batcher = new Batcher<string, string>({
    run: async (items) => items,
    batchesMax: 1,
    soon: (flush) => void Promise.resolve().then(flush),
    now: () => now,
    timeoutMs: () => 10,
  })
  const sent = batcher.add('write', 1)
  now = 60_000

  expect(await sent).toBe('write')
})
