import type { CallKey, StoredOutcome } from '../protocol.ts'

/** The outcome of a call with a key. */
export interface Receipt extends CallKey {
  readonly value: StoredOutcome
}

/** A receipt with a holder does not expire by itself. */
export function isLive(receipt: Receipt | undefined, now: number): receipt is Receipt {
  return receipt !== undefined && (receipt.until >= now || receipt.holder !== undefined)
}

/** When the receipt is to be erased, or its holder asked. */
export function expiryOf({ checkAt, until }: Receipt): number {
  return checkAt ?? until
}

export function receiptOf(key: CallKey, value: StoredOutcome): Receipt {
  const { id, until, fingerprint, holder, work, checkAt } = key
  return { id, until, fingerprint, holder, work, checkAt, value }
}
