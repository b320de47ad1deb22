export type AdServerErrorCode =
  | 'DATA_FOLDER_UNUSABLE'
  | 'INVALID_SCENARIO'
  | 'NODE_FAILED'
  | 'PORT_UNUSABLE'
  | 'REPLAY_UNREADABLE'

/**
 * An error of the ad server. `code` is stable. The message states what was expected, what was received, and what to do.
 */
export class AdServerError extends Error {
  override readonly name = 'AdServerError'
  readonly code: AdServerErrorCode

  constructor(code: AdServerErrorCode, message: string, options?: { readonly cause?: unknown }) {
    super(message, options)
    this.code = code
  }
}

export function portError(port: number, flag: string, cause: unknown): AdServerError {
  const { code } = cause as NodeJS.ErrnoException
  const why =
    code === 'EADDRINUSE'
      ? 'is in use'
      : code === 'EACCES'
        ? 'may not be used by this account'
        : `cannot be used (${String(code)})`
  return new AdServerError(
    'PORT_UNUSABLE',
    `port ${port} ${why}; choose another one with ${flag}, or stop the program that holds it`,
    { cause },
  )
}
