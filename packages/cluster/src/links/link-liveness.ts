import { decode, encode, uint } from '@troupe/crdt/wire'

/**
 * Detects a link whose peer no longer receives messages.
 *
 * A socket can stay open after a firewall has dropped the connection or the peer has lost power. TCP takes about 15
 * minutes to notice, and everything sent meanwhile is lost. So the accepting end sends a receipt with its message count
 * every few seconds, and a link without progress is closed. Any progress keeps a slow link open.
 *
 * Time is counted in `checkAlive` calls instead of by a clock, because after a process pause the receipts may still be
 * unread.
 */
export class LinkLiveness {
  readonly #silentChecksMax: number
  #sentCount = 0
  #acknowledgedCount = 0
  /** Consecutive checks with unconfirmed messages and no progress. */
  #silentChecks = 0

  constructor({ linkSilenceMs }: { readonly linkSilenceMs: number }) {
    this.#silentChecksMax = Math.ceil(linkSilenceMs / CHECK_EVERY_MS)
  }

  /** Messages sent that the other end has not confirmed: if the link ends now, they may be lost. */
  get unacknowledgedCount(): number {
    return this.#sentCount - this.#acknowledgedCount
  }

  onSent(messages: number): void {
    this.#sentCount += messages
  }

  /** Records the peer's total of received messages. Ignores a stale or impossible count. */
  onAcknowledged(messages: number): void {
    if (messages <= this.#acknowledgedCount || messages > this.#sentCount) return
    this.#acknowledgedCount = messages
    this.#silentChecks = 0
  }

  /** Returns false if the link should be closed. Call it every `CHECK_EVERY_MS`. */
  checkAlive(): boolean {
    this.#silentChecks = this.unacknowledgedCount === 0 ? 0 : this.#silentChecks + 1
    return this.#silentChecks <= this.#silentChecksMax
  }
}

export const CHECK_EVERY_MS = 1_000
/** How often the accepting end sends a receipt. */
export const ACKNOWLEDGE_EVERY_MS = 5_000

/** A receipt is the total number of messages received on the link. */
const receiptCodec = uint()

export function writeReceipt(messages: number): Uint8Array {
  return encode(receiptCodec, messages)
}

/** Decodes a receipt. Returns undefined for a malformed frame. */
export function readReceipt(frame: Uint8Array): number | undefined {
  try {
    return decode(receiptCodec, frame)
  } catch {
    return undefined
  }
}
