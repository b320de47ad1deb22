import type { Lease } from '@troupe/cluster'
import type { Records } from './records.ts'

/**
 * A lease stored in one record, whose value names the holder. The holder trusts the lease for `VALID_MS` on its own
 * monotonic clock, counted from the start of its last successful acquisition or renewal. Another owner may take it
 * `EXPIRED_MS` after the last write, on the store's clock.
 */
export class RecordLease implements Lease {
  readonly #name: string
  readonly #owner: string
  readonly #host: LeaseHost
  #validUntil = -Infinity
  #releases = 0
  /** The latest store call. Each call waits for the previous one, so that they reach the store in order. */
  #last: Promise<unknown> = Promise.resolve()

  constructor(name: string, owner: string, host: LeaseHost) {
    this.#name = `lease ${name}`
    this.#owner = owner
    this.#host = host
  }

  acquire(): Promise<boolean> {
    const releases = this.#releases
    return this.#inOrder(async (records) => {
      const startedAt = this.#host.now()
      const { version = 0, value = '', ageMs = 0 } = (await records.read(this.#name)) ?? {}
      const isFree = value === '' || value === this.#owner || ageMs >= EXPIRED_MS
      const isOurs = isFree && (await records.swap(this.#name, version, this.#owner))
      if (releases !== this.#releases) return false
      this.#validUntil = isOurs ? startedAt + VALID_MS : -Infinity
      if (isOurs) this.#host.held.add(this)
      return this.check()
    })
  }

  release(): Promise<boolean> {
    this.#releases++
    this.#validUntil = -Infinity
    this.#host.held.delete(this)
    return this.#inOrder(async (records) => {
      const record = await records.read(this.#name)
      return record?.value !== this.#owner || records.swap(this.#name, record.version, '')
    })
  }

  check(): boolean {
    return this.#host.now() < this.#validUntil
  }

  /** Renews the lease. An expired lease stays lost until its owner acquires it again. */
  async renew(): Promise<void> {
    if (this.check()) await this.acquire().catch(() => false)
    else this.#host.held.delete(this)
  }

  #inOrder(call: (records: Records) => Promise<boolean>): Promise<boolean> {
    const result = this.#last.then(() => call(this.#host.records))
    this.#last = result.catch(() => {})
    return result
  }
}

interface LeaseHost {
  readonly held: Set<RecordLease>
  readonly records: Records
  now(): number
}

export const RENEW_MS = 3_000
const VALID_MS = 10_000
/**
 * The age at which another owner may take a lease. Exceeds `VALID_MS`, so that the holder stops trusting the lease
 * first.
 */
const EXPIRED_MS = 15_000
