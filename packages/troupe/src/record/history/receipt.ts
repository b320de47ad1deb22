import type { CallKey, StoredOutcome } from '../protocol.ts'

/** The outcome of a call with a key. */
export interface Receipt extends CallKey {
  readonly value: StoredOutcome
}

/** Checks that a receipt is unexpired. Held receipts never expire by themselves. */
export function isLive(receipt: Receipt | undefined, now: number): receipt is Receipt {
  return receipt !== undefined && (receipt.until >= now || receipt.holder !== undefined)
}

/** Returns when to erase the receipt, or query its holder. */
export function expiryOf({ checkAt, until }: Receipt): number {
  return checkAt ?? until
}

export function receiptOf(key: CallKey, value: StoredOutcome): Receipt {
  const { id, until, fingerprint, holder, work, checkAt } = key
  return { id, until, fingerprint, holder, work, checkAt, value }
}
