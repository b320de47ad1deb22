import { describe, expect, it } from 'vitest'
import { RecordLease } from './record-lease.ts'
import type { Records } from './records.ts'

function twoOwners() {
  const time = { now: 0, ofWrite: 0 }
  let record = { version: 0, value: '', at: 0 }
  const records: Pick<Records, 'read' | 'swap'> = {
    read: async () => ({ ...record, ageMs: time.now - record.at }),
    async swap(_, version, value) {
      if (version !== record.version) return false
      record = { version: version + 1, value, at: time.now }
      time.now += time.ofWrite
      return true
    },
  }
  const host = { held: new Set<RecordLease>(), records: records as Records, now: () => time.now }
  return { time, a: new RecordLease('x', 'a', host), b: new RecordLease('x', 'b', host) }
}

describe('RecordLease', () => {
  it('is granted to one of two competing owners, and stays with that owner while it is renewed', async () => {
    const { time, a, b } = twoOwners()
    expect(await Promise.all([a.acquire(), b.acquire()])).toEqual([true, false])
    for (; time.now < 60_000; time.now += 3_000) await a.renew()
    await b.release()
    expect([a.check(), await b.acquire()]).toEqual([true, false])
  })

  it('expires for the current owner before another owner can acquire it', async () => {
    const { time, a, b } = twoOwners()
    await a.acquire()
    time.now = 10_000
    await a.renew()
    expect([a.check(), await b.acquire()]).toEqual([false, false])
    time.now = 15_000
    expect([await b.acquire(), await a.acquire()]).toEqual([true, false])
  })

  it('is not acquired if the store write that claims it takes as long as the lease duration', async () => {
    const { time, a } = twoOwners()
    time.ofWrite = 10_000
    expect(await a.acquire()).toBe(false)
  })

  it('stays released if release() is called while a renewal is in flight', async () => {
    const { a, b } = twoOwners()
    await a.acquire()
    await Promise.all([a.renew(), a.release()])
    expect([a.check(), await b.acquire()]).toEqual([false, true])
  })
})
