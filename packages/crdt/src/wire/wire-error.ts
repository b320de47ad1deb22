/**
 * `MALFORMED`: received bytes violate the protocol, and are dropped.
 * `NOT_ENCODABLE`: a local value violates its schema or bounds, and nothing was sent.
 */
export type WireErrorCode = 'MALFORMED' | 'NOT_ENCODABLE'

/** The only error that encoding and decoding throw. */
export class WireError extends Error {
  override readonly name = 'WireError'
  /** Whether the received bytes or the local value were invalid. */
  readonly code: WireErrorCode

  constructor(code: WireErrorCode, message: string) {
    super(message)
    this.code = code
  }
}

export const malformed = (message: string): WireError => new WireError('MALFORMED', message)

export const notEncodable = (message: string): WireError => new WireError('NOT_ENCODABLE', message)
