import { MemoryDisk } from '@troupe/testkit'
import { MemoryStore } from '@troupe/testkit/spi'
import { expect, it } from 'vitest'
import { aDurableStore } from './store-conformance.ts'

aDurableStore('MemoryStore', () => {
  const disk = new MemoryDisk()
  return () => new MemoryStore(disk)
})

it('MemoryStore drops a torn write on load, and appends the next write after the last complete one', async () => {
  const disk = new MemoryDisk()
  const store = new MemoryStore(disk)
  await store.load()
  await store.write(new Map([[1, new Uint8Array([1])]]))
  const log = (await disk.read('durable-keys')) as Uint8Array
  await disk.append('durable-keys', log.subarray(0, log.length - 1))
  const again = new MemoryStore(disk)
  expect([...(await again.load())]).toEqual([[1, new Uint8Array([1])]])
  await again.write(new Map([[2, new Uint8Array([2])]]))

  expect([...(await new MemoryStore(disk).load())]).toEqual([
    [1, new Uint8Array([1])],
    [2, new Uint8Array([2])],
  ])
})
