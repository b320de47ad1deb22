import { DiskProducerQueue, type Entry, jsonCodec } from '@troupe/actor/delivery'
import { memoryStore, type MemoryStoreOptions, storeDisk } from '@troupe/persistence'
import { describe, expect, it } from 'vitest'
import { persistentKit } from './account.ts'

const entry = (seqNr: number): Entry<string> => ({
  seqNr,
  ack: false,
  payload: { type: 'Whole', message: `m${seqNr}` },
})

/** Stores in small steps, so that the log is written anew now and then. */
const queueOn = ({ kit }: ReturnType<typeof persistentKit>): DiskProducerQueue<string> =>
  new DiskProducerQueue(storeDisk(kit.system), 'queue|orders', jsonCodec(), { compactBytes: 300 })

describe('DiskProducerQueue on a persistence store', () => {
  it('recovers its unconfirmed messages in order in a new actor system, and compacts its log', async () => {
    const store = memoryStore()
    {
      await using f = persistentKit({ store })
      const queue = queueOn(f)
      expect(await queue.load()).toEqual({ currentSeqNr: 0, unconfirmed: [] })
      for (let n = 1; n <= 50; n++) {
        await queue.storeSent([entry(n)])
        if (n > 3) await queue.storeConfirmed([n - 3])
      }
    }
    await using f = persistentKit({ store })

    expect(await queueOn(f).load()).toEqual({
      currentSeqNr: 50,
      unconfirmed: [48, 49, 50].map(entry),
    })
    // What is of no use any more is not kept.
    expect((await store.events('queue|orders', 0, 1_000)).length).toBeLessThan(20)
  })

  it('stores each message once and in order when failed writes are retried', async () => {
    let calls = 0
    let isFailing = false
    const fault: MemoryStoreOptions['fault'] = () => {
      if (!isFailing) return undefined
      calls++
      return calls % 5 === 0 ? 'FailsAfter' : calls % 7 === 0 ? 'FailsBefore' : undefined
    }
    const store = memoryStore({ fault })
    await using f = persistentKit({ store, failuresMax: 1_000 })
    const queue = queueOn(f)
    await queue.load()
    isFailing = true
    for (let n = 1; n <= 50; n++) {
      // As a controller does: the same again until it has worked.
      while (
        !(await queue.storeSent([entry(n)]).then(
          () => true,
          () => false,
        ))
      );
    }
    isFailing = false

    const { unconfirmed } = await queueOn(f).load()

    expect(unconfirmed.map(({ seqNr }) => seqNr)).toEqual(
      Array.from({ length: 50 }, (_, i) => i + 1),
    )
  })

  it('fails every write with QUEUE_FAILED after another instance has written to the same queue', async () => {
    await using f = persistentKit()
    const [old, next] = [queueOn(f), queueOn(f)]
    await old.load()
    await old.storeSent([entry(1)])
    await next.load()
    await next.storeSent([entry(2)])

    await expect(old.storeSent([entry(2)])).rejects.toMatchObject({ code: 'QUEUE_FAILED' })
    await expect(old.storeSent([entry(2)])).rejects.toMatchObject({ code: 'QUEUE_FAILED' })
  })

  it('fails with QUEUE_FAILED when it retries a failed write and finds that another instance has written in the meantime', async () => {
    let isFailing = false
    const fault: MemoryStoreOptions['fault'] = () => (isFailing ? 'FailsBefore' : undefined)
    await using f = persistentKit({ store: memoryStore({ fault }) })
    const [old, next] = [queueOn(f), queueOn(f)]
    await old.load()
    isFailing = true
    await expect(old.storeSent([entry(1)])).rejects.toThrow('was not confirmed')
    isFailing = false
    await next.load()
    await next.storeSent([entry(1), entry(2)])

    await expect(old.storeSent([entry(1)])).rejects.toMatchObject({ code: 'QUEUE_FAILED' })

    await next.storeSent([entry(3)])
    expect((await next.load()).currentSeqNr).toBe(3)
  })
})
