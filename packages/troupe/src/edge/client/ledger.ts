import type { Counts } from '@troupe/crdt'
import { type Codec, list, record, uint } from '@troupe/crdt/wire'
import { EdgeError } from '../errors.ts'
import { COUNT_MAX, countsCodec, exceeds, idCodec, nameCodec, ZERO } from '../protocol.ts'

/** This client's counts for one key under one replica id. */
export interface Slot {
  readonly name: string
  readonly typeName: string
  readonly secret: string
  readonly total: Counts
  /** The part of `total` that the cluster has confirmed. */
  readonly confirmed: Counts
}

export interface LedgerRecord {
  /** Identifies this storage. A different id shows that the storage was cleared and recreated. */
  readonly id: string
  readonly revision: number
  readonly secret: string
  readonly slots: readonly Slot[]
}

export const ledgerCodec: Codec<LedgerRecord> = record({
  id: idCodec,
  revision: uint(),
  secret: idCodec,
  slots: list(
    record<Slot>({
      name: nameCodec,
      typeName: idCodec,
      secret: idCodec,
      total: countsCodec,
      confirmed: countsCodec,
    }),
    { max: Infinity },
  ),
})

/**
 * An edge client's own counter totals, during one storage transaction.
 *
 * The client counts under a replica id, which is the hash of a secret. Totals are stored locally before they are sent,
 * so the cluster should never hold a higher count. If the storage may have been copied or rolled back, the secret is
 * replaced. Totals under older secrets are still sent, which is safe because the cluster keeps the maximum.
 */
export class Ledger {
  readonly #stored: LedgerRecord
  readonly #slots: Map<string, Slot>
  readonly #newSecret: () => string
  #secret: string
  #isChanged: boolean

  constructor(stored: LedgerRecord | undefined, newSecret: () => string) {
    this.#stored = stored ?? { id: newSecret(), revision: 0, secret: newSecret(), slots: [] }
    this.#slots = new Map(this.#stored.slots.map((slot) => [slotId(slot), slot]))
    this.#newSecret = newSecret
    this.#secret = this.#stored.secret
    this.#isChanged = stored === undefined
  }

  /** Returns the record to store. If nothing has changed, that is the same object as the stored record. */
  toRecord(): LedgerRecord {
    if (!this.#isChanged) return this.#stored
    const { id, revision } = this.#stored
    return { id, revision: revision + 1, secret: this.#secret, slots: [...this.#slots.values()] }
  }

  rotate(): void {
    this.#secret = this.#newSecret()
    this.#isChanged = true
  }

  /**
   * `last` is the record that this client last saw. If the storage was since cleared or rolled back, restores that
   * record's counts and replaces the secret.
   */
  recover(last: LedgerRecord): void {
    if (last.id === this.#stored.id && last.revision <= this.#stored.revision) return
    this.rotate()
    for (const slot of last.slots) {
      const { total, confirmed } = this.#slots.get(slotId(slot)) ?? slot
      this.#put({
        ...slot,
        total: max(total, slot.total),
        confirmed: max(confirmed, slot.confirmed),
      })
    }
  }

  add(name: string, typeName: string, amount: Counts): void {
    if (!exceeds(amount, ZERO)) return
    const empty = (): Slot => ({
      name,
      typeName,
      secret: this.#secret,
      total: ZERO,
      confirmed: ZERO,
    })
    if (this.#slots.size >= SLOTS_MAX && !this.#slots.has(slotId(empty()))) {
      this.#drop((slot) => !isPending(slot))
      if (this.#slots.size >= SLOTS_MAX)
        throw new EdgeError(
          'TOO_MANY_KEYS',
          `${SLOTS_MAX} keys have unsynced updates; sync before updating ${name}`,
        )
    }
    const slot = this.#slots.get(slotId(empty())) ?? empty()
    const total = { up: slot.total.up + amount.up, down: slot.total.down + amount.down }
    if (Math.max(total.up, total.down) > COUNT_MAX)
      throw new EdgeError(
        'INVALID_UPDATE',
        `one client can count up to 2^44 in ${name}; use a larger unit`,
      )
    this.#put({ ...slot, total })
  }

  /**
   * Records that the cluster stored `sent`. If the cluster's count under the current replica id exceeds the local
   * total, switches to a new replica id and returns false.
   */
  confirm(sent: Slot, held: Counts): boolean {
    const slot = this.#slots.get(slotId(sent))
    if (slot === undefined) return true
    if (exceeds(sent.total, slot.confirmed))
      this.#put({ ...slot, confirmed: max(slot.confirmed, sent.total) })
    if (slot.secret !== this.#secret || !exceeds(held, slot.total)) return true
    this.rotate()
    return false
  }

  /** After the cluster has dropped the counts of `sent`, moves their unconfirmed part to another replica id. */
  restart(sent: Slot): void {
    const slot = this.#slots.get(slotId(sent))
    if (slot === undefined) return
    this.#drop((each) => each === slot)
    this.add(slot.name, slot.typeName, unconfirmed(slot))
  }

  discard(name: string): void {
    this.#drop((slot) => slot.name === name && isPending(slot))
  }

  #drop(matches: (slot: Slot) => boolean): void {
    for (const [id, slot] of this.#slots) {
      if (!matches(slot)) continue
      this.#slots.delete(id)
      this.#isChanged = true
      if (slot.secret === this.#secret) this.rotate()
    }
  }

  #put(slot: Slot): void {
    this.#slots.set(slotId(slot), slot)
    this.#isChanged = true
  }
}

export function slotId({ secret, typeName, name }: Slot): string {
  return `${secret} ${typeName} ${name}`
}

export function pendingIn({ slots }: LedgerRecord): ReadonlyMap<string, Slot> {
  return new Map(slots.filter(isPending).map((slot) => [slotId(slot), slot]))
}

function isPending({ total, confirmed }: Slot): boolean {
  return exceeds(total, confirmed)
}

export function unconfirmed({ total, confirmed }: Slot): Counts {
  return { up: total.up - confirmed.up, down: total.down - confirmed.down }
}

function max(a: Counts, b: Counts): Counts {
  return { up: Math.max(a.up, b.up), down: Math.max(a.down, b.down) }
}

const SLOTS_MAX = 4_096
