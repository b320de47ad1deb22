import type { Lease, UniqueAddress } from '@troupe/cluster'
import { TroupeError } from '../../errors.ts'
import { openRecords } from '../open-store.ts'
import { RecordLease, RENEW_MS } from './record-lease.ts'

/** The leases of one store. */
export interface StoreLeases {
  /** Returns the lease `name` for `owner`. While held, it is renewed in the background. */
  lease(name: string, owner: UniqueAddress): Lease
  /** Releases all held leases and closes the connections. Call it after the node has stopped. */
  close(): Promise<void>
}

/**
 * Leases in a PostgreSQL database or a local folder, for the `lease` option of downing, singletons and sharding. The
 * holder renews its lease every 3 s with a read and a write, and loses it after 10 s without renewal. Another owner can
 * take it after 15 s by the store's clock, which must not jump forward. Rejects with START_FAILED if the store cannot
 * be used.
 */
export async function storeLeases(store: string): Promise<StoreLeases> {
  const records = await openRecords(store)
  const held = new Set<RecordLease>()
  const host = { held, records, now: () => performance.now() }
  const timer = setInterval(() => held.forEach((lease) => void lease.renew()), RENEW_MS).unref()
  return {
    lease(name, owner) {
      if (typeof name !== 'string' || !/^[^\0\p{Cs}]{1,500}$/u.test(name) || !owner?.uid) {
        const message =
          'a lease needs a name of 1 to 500 characters, and an owner such as cluster.self'
        throw new TroupeError('INVALID_SETTING', message)
      }
      return new RecordLease(name, `${owner.address}#${owner.uid}`, host)
    },
    async close() {
      clearInterval(timer)
      await Promise.allSettled([...held].map((lease) => lease.release()))
      await records.close()
    },
  }
}
