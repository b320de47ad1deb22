/**
 * Limits consecutive undecodable messages on a link. A single one is only dropped, but a link that carries nothing else
 * is useless and possibly hostile.
 */
export class DecodeFailureLimit {
  #consecutiveFailures = 0

  /** Counts an undecodable message. Throws at the limit, which closes the link. */
  onDecodeFailed(): void {
    if (++this.#consecutiveFailures >= IN_A_ROW_MAX) {
      throw new RangeError(`${IN_A_ROW_MAX} messages in a row that cannot be decoded`)
    }
  }

  onDecoded(): void {
    this.#consecutiveFailures = 0
  }
}

/** The limit, high enough to tolerate a burst caused by an application bug. */
const IN_A_ROW_MAX = 5_000
