import { createHmac, createSecretKey, type KeyObject, timingSafeEqual } from 'node:crypto'

/**
 * Authenticates the frames of a link with a secret and no TLS, which could otherwise be hijacked after the handshake.
 * Each frame ends with the first 16 bytes of an HMAC-SHA256 over its sequence number and content. The key is derived
 * from the secret and the handshake. So frames cannot be altered, omitted, replayed, reordered or moved to another
 * link. An attacker can still read them or cut the link.
 *
 * Messages flow only from dialer to acceptor, so one key and counter suffice. The acceptor sends only receipts and the
 * close reason `REMOVED`. Their MACs replace the sequence number with an eight-letter label, whose value the counter
 * never reaches.
 */
class FrameMac {
  readonly #key: KeyObject
  readonly #seqNrBytes = Buffer.alloc(8)
  #seqNr = 0

  constructor(key: Uint8Array) {
    this.#key = createSecretKey(key)
  }

  /** Computes the next frame's MAC, and advances the sequence number. */
  nextFrameMac(frame: Uint8Array): Buffer {
    this.#seqNrBytes.writeBigUInt64BE(BigInt(this.#seqNr++))
    const digest = createHmac('sha256', this.#key).update(this.#seqNrBytes).update(frame).digest()
    return digest.subarray(0, MAC_BYTES)
  }

  receiptMac(receipt: Uint8Array): Buffer {
    const digest = createHmac('sha256', this.#key).update('receipts').update(receipt).digest()
    return digest.subarray(0, MAC_BYTES)
  }

  /** Appends a MAC to a close reason. */
  sealCloseReason(reason: string): string {
    const digest = createHmac('sha256', this.#key).update('acceptor').update(reason).digest('hex')
    return `${reason} [${digest.slice(0, 2 * MAC_BYTES)}]`
  }
}

/** Adds MACs to a link's outgoing frames. */
export class FrameSealer {
  readonly #mac: FrameMac

  constructor(key: Uint8Array) {
    this.#mac = new FrameMac(key)
  }

  /** Appends the MAC to the link's next frame. */
  seal(frame: Uint8Array): Uint8Array {
    return appendMac(frame, this.#mac.nextFrameMac(frame))
  }

  /** Verifies and strips a receipt's MAC. Returns undefined if it is invalid. */
  verifyReceipt(sealed: Uint8Array): Uint8Array | undefined {
    return verifyAndStripMac(sealed, (receipt) => this.#mac.receiptMac(receipt))
  }

  /** Whether `said` is the close reason `reason` with a valid MAC. */
  verifyCloseReason(said: string, reason: string): boolean {
    return said === this.#mac.sealCloseReason(reason)
  }
}

/** Verifies the MACs of a link's incoming frames. */
export class FrameVerifier {
  readonly #mac: FrameMac

  constructor(key: Uint8Array) {
    this.#mac = new FrameMac(key)
  }

  /**
   * Verifies the next frame, and returns a view without its MAC. Returns undefined on a mismatch, after which the link
   * cannot be trusted.
   */
  verify(sealed: Uint8Array): Uint8Array | undefined {
    return verifyAndStripMac(sealed, (frame) => this.#mac.nextFrameMac(frame))
  }

  sealReceipt(receipt: Uint8Array): Uint8Array {
    return appendMac(receipt, this.#mac.receiptMac(receipt))
  }

  /** Appends a MAC to a close reason, for the peer to verify. */
  sealCloseReason(reason: string): string {
    return this.#mac.sealCloseReason(reason)
  }
}

function appendMac(bytes: Uint8Array, mac: Uint8Array): Uint8Array {
  const sealed = new Uint8Array(bytes.length + MAC_BYTES)
  sealed.set(bytes)
  sealed.set(mac, bytes.length)
  return sealed
}

function verifyAndStripMac(
  sealed: Uint8Array,
  macOf: (bytes: Uint8Array) => Buffer,
): Uint8Array | undefined {
  const length = sealed.length - MAC_BYTES
  if (length < 0) return undefined
  const bytes = sealed.subarray(0, length)
  return timingSafeEqual(macOf(bytes), sealed.subarray(length)) ? bytes : undefined
}

const MAC_BYTES = 16
