import { decode, encode, uint } from '@troupe/crdt/wire'

/**
 * Whether the other end of a link still takes what it is sent.
 *
 * A connection can be gone although its socket stands: a firewall has forgotten it, or the other machine
 * was switched off. TCP takes a quarter of an hour to notice, and until then all that is sent is lost. So
 * the accepting end confirms every few seconds how many messages have come, and a link on which nothing
 * is confirmed for long is given up. A slow one lives: whatever arrives counts.
 *
 * Time is counted in looks, not read from a clock: when this process stood still, what the other end has
 * confirmed meanwhile is still to be read, and one late look proves nothing.
 */
export class LinkPulse {
  readonly #looksMax: number
  #sent = 0
  #confirmed = 0
  /** Looks in a row at which something was unconfirmed, and nothing confirmed since the one before. */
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

  /** The other end has had `messages` in all. More than were sent, or no more than before, is no news. */
  confirmed(messages: number): void {
    if (messages <= this.#confirmed || messages > this.#sent) return
    this.#confirmed = messages
    this.#silentLooks = 0
  }

  /** To be called every `LOOK_EVERY_MS`; false when the link is to be given up. */
  isAlive(): boolean {
    this.#silentLooks = this.unconfirmed === 0 ? 0 : this.#silentLooks + 1
    return this.#silentLooks <= this.#looksMax
  }
}

export const LOOK_EVERY_MS = 1_000
/** How often the accepting end confirms what has come. */
export const CONFIRM_EVERY_MS = 5_000

/** What the accepting end of a link sends back: how many messages have come over the link in all. */
const receiptCodec = uint()

export function writeReceipt(messages: number): Uint8Array {
  return encode(receiptCodec, messages)
}

/** Undefined when the frame is none. */
export function readReceipt(frame: Uint8Array): number | undefined {
  try {
    return decode(receiptCodec, frame)
  } catch {
    return undefined
  }
}
