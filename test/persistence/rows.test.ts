import { memoryStore, type PersistenceStore, type StoreCall } from '@troupe/persistence'
import { expect, it } from 'vitest'
import { persistentKit } from './account.ts'
import { change, put } from './row-conformance.ts'

const RANGE = { from: '', to: 'z', limit: 9, bytesMax: 99 }

it("Persistence returns the store's rows and expiry times, and passes the group option of load() on to the store", async () => {
  await using f = persistentKit()
  const { persistence } = f
  expect(await persistence.load('a', 1, { group: 'g', claimsId: false })).toMatchObject({
    generation: 0,
  })
  await persistence.write(change('a', 0, { rows: [put('k')], expiresAt: 5 }))

  expect(persistence.hasRows).toBe(true)
  expect(await persistence.getRows('a', ['k', 'l'])).toEqual([Buffer.from('k'), undefined])
  expect(await persistence.rowRange('a', RANGE)).toEqual([{ key: 'k', bytes: Buffer.from('k') }])
  expect(await persistence.expiring({ until: 5, limit: 9 })).toEqual([{ id: 'a', dueAt: 5 }])
  await expect(persistence.rowRange('a', { ...RANGE, bytesMax: Number.NaN })).rejects.toThrow(
    'bytesMax must be',
  )
})

it('Persistence refuses row operations on a store without row support, even if it has an unrelated `rows` property', async () => {
  const inner = memoryStore()
  const store = {
    name: 'own',
    rows: new Map(),
    open: () => inner.open(),
    load: inner.load.bind(inner),
    events: inner.events.bind(inner),
    write: inner.write.bind(inner),
    ids: inner.ids.bind(inner),
    close: () => inner.close(),
  } as unknown as PersistenceStore
  await using f = persistentKit({ store })
  const { persistence } = f

  expect(persistence.hasRows).toBe(false)
  expect(await persistence.load('a', 1, { group: 'g', claimsId: false })).not.toHaveProperty(
    'generation',
  )
  for (const more of [{ rows: [put('k')] }, { expiresAt: 5 }, { removes: true }]) {
    expect(await persistence.write(change('a', 0, more))).toEqual({
      type: 'Refused',
      reason: expect.stringContaining('does not support rows'),
    })
  }
  expect(await persistence.write(change('a', 0, { rows: [] }))).toEqual({ type: 'Written' })
  await expect(persistence.getRows('a', ['k'])).rejects.toMatchObject({ code: 'INVALID_SETTING' })
})

it("row reads that fail through memoryStore's fault hook open the circuit breaker of Persistence", async () => {
  const calls: StoreCall[] = []
  await using f = persistentKit({
    failuresMax: 2,
    fault: (call) => (calls.push(call), 'FailsBefore'),
  })
  await expect.poll(() => f.persistence.isReady).toBe(true)
  await expect(f.persistence.getRows('a', ['k'])).rejects.toThrow('injected fault')
  await expect(f.persistence.rowRange('b', RANGE)).rejects.toThrow('injected fault')

  expect(calls).toEqual([
    { type: 'Events', id: 'a' },
    { type: 'Events', id: 'b' },
  ])
  await expect(f.persistence.expiring({ until: 1, limit: 1 })).rejects.toMatchObject({
    code: 'CIRCUIT_OPEN',
  })
  expect(f.persistence.health.isHealthy).toBe(false)
})

it('memoryStore creates no entity record for a read or a rejected write', async () => {
  const store = memoryStore()
  await store.load('other', 2, { group: 'g', claimsId: false })
  await store.load('a', 0)
  await store.events('a', 0, 9)
  await store.rows?.get('a', ['k'])
  await store.write(change('a', 7))

  // A record would be judged by its own epoch, not by that of the group.
  expect(await store.write(change('a', 0, { fence: { group: 'g', generation: 0 } }))).toEqual({
    type: 'Fenced',
    epoch: 2,
  })
})
