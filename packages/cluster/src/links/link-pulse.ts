import { decode, encode, uint } from '@troupe/crdt/wire'

/**
 * Detects a link whose peer no longer receives messages.
 *
 * A socket can stay open after a firewall has dropped the connection or the peer has lost power. TCP takes about 15
 * minutes to notice, and everything sent meanwhile is lost. So the accepting end sends a receipt with its message count
 * every few seconds, and a link without progress is closed. Any progress keeps a slow link open.
 *
 * Time is counted in `isAlive` calls instead of by a clock, because after a process pause the receipts may still be
 * unread.
 */
export class LinkPulse {
  readonly #looksMax: number
  #sent = 0
  #confirmed = 0
  /** Consecutive checks with unconfirmed messages and no progress. */
  #silentLooks = 0

  constructor({ linkSilenceMs }: { readonly linkSilenceMs: number }) {
    this.#looksMax = Math.ceil(linkSilenceMs / LOOK_EVERY_MS)
  }

  /** Messages sent that the other end has not confirmed: if the link ends now, they may be lost. */
  get unconfirmed(): number {
    return this.#sent - this.#confirmed
  }

  sent(messages: number): void {
    this.#sent += messages
  }

  /** Records the peer's total of received messages. Ignores a stale or impossible count. */
  confirmed(messages: number): void {
    if (messages <= this.#confirmed || messages > this.#sent) return
    this.#confirmed = messages
    this.#silentLooks = 0
  }

  /** Returns false if the link should be closed. Call it every `LOOK_EVERY_MS`. */
  isAlive(): boolean {
    this.#silentLooks = this.unconfirmed === 0 ? 0 : this.#silentLooks + 1
    return this.#silentLooks <= this.#looksMax
  }
}

export const LOOK_EVERY_MS = 1_000
/** How often the accepting end sends a receipt. */
export const CONFIRM_EVERY_MS = 5_000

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
