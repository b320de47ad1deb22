import { setImmediate as turn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { Batcher } from './batcher.ts'

it('Batcher rejects an item that times out while waiting for the running batch, and does not send that item', async () => {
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

it('Batcher still sends an item whose timeout expired only because the process was paused', async () => {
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

function lingering() {
  const batches: (readonly number[])[] = []
  const ends: (() => void)[] = []
  const timers = new Set<() => void>()
  const batcher = new Batcher<number, number>({
    run: (items) => (batches.push(items), new Promise((end) => ends.push(() => end(items)))),
    batchesMax: 4,
    soon: (flush) => void Promise.resolve().then(flush),
    linger: (flush) => (timers.add(flush), () => timers.delete(flush)),
    now: () => 0,
    timeoutMs: () => 10,
  })
  const add = (...items: number[]) => (items.forEach((item) => void batcher.add(item, 1)), turn())
  return { batcher, batches, ends, timers, add }
}

it('Batcher sends the first item immediately, and collects later items until the running batch has ended', async () => {
  const { batches, ends, timers, add } = lingering()
  for (const item of [1, 2, 3]) await add(item)
  expect(batches).toEqual([[1]])

  ends[0]?.()
  await turn()
  expect(batches).toEqual([[1], [2, 3]])
  expect(timers.size).toBe(0)
})

it('Batcher sends the next batch before a slow batch ends if the linger timer fires, the batch is full or drain() is called', async () => {
  const { batcher, batches, timers, add } = lingering()
  for (const item of [1, 2, 3]) await add(item)
  expect(timers.size).toBe(1)
  for (const fire of timers) fire()
  await add(...Array.from({ length: 256 }, () => 0))
  await add(4)
  void batcher.drain()

  expect(batches.map(({ length }) => length)).toEqual([1, 2, 256, 1])
  expect(timers.size).toBe(0)
})

it('an idle Batcher sends the first 32 items of a burst as one batch, and the remaining items as the next batch', async () => {
  const { batches, ends, add } = lingering()
  await add(...Array.from({ length: 100 }, () => 0))
  ends[0]?.()
  await turn()

  expect(batches.map(({ length }) => length)).toEqual([32, 68])
})
