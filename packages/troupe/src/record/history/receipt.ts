import type { CallKey, StoredOutcome } from '../protocol.ts'

/** A call's stored outcome, kept under the call's key to deduplicate retries. */
export interface Receipt extends CallKey {
  readonly value: StoredOutcome
}

/** A receipt's `holder` is an entity that may still retry the call, so such a receipt outlives `until`. */
export function isLive(receipt: Receipt | undefined, now: number): receipt is Receipt {
  return receipt !== undefined && (receipt.until >= now || receipt.holder !== undefined)
}

export function expiryOf({ checkAt, until }: Receipt): number {
  return checkAt ?? until
}

export function receiptOf(key: CallKey, value: StoredOutcome): Receipt {
  const { id, until, fingerprint, holder, work, checkAt } = key
  return { id, until, fingerprint, holder, work, checkAt, value }
}
