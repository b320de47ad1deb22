/** The codes of `ClusterError`. Each is explained in docs/reference/errors.md. */
export type ClusterErrorCode =
  | 'ADDRESS_IN_USE'
  | 'ALREADY_STARTED'
  | 'CLUSTER_NOT_STARTED'
  | 'CLUSTER_SHUT_DOWN'
  | 'INSECURE_BIND'
  | 'INVALID_ADDRESS'
  | 'INVALID_SETTING'
  | 'JOIN_TIMED_OUT'
  | 'LISTEN_FAILED'
  | 'SINGLETON_STARTED_OTHERWISE'
  | 'WEAK_SECRET'

/** A failure of the cluster. `code` is stable; the text says what was expected and what to do. */
export class ClusterError extends Error {
  override readonly name = 'ClusterError'
  /** Identifies the failure. Stable across releases. */
  readonly code: ClusterErrorCode

  constructor(code: ClusterErrorCode, message: string, options?: { readonly cause?: unknown }) {
    super(message, options)
    this.code = code
  }
}

export function clusterError(
  code: ClusterErrorCode,
  message: string,
  options?: { readonly cause?: unknown },
): ClusterError {
  return new ClusterError(code, message, options)
}

/** Creates the error for a failure to listen at `where`. `starter` names the function that was given the port. */
export function listenError(where: string, starter: string, cause: unknown): ClusterError {
  if ((cause as { readonly code?: string }).code === 'EADDRINUSE') {
    return clusterError(
      'ADDRESS_IN_USE',
      `${where} is in use by another program; stop it, or give ${starter} another port`,
      { cause },
    )
  }
  return clusterError('LISTEN_FAILED', `cannot listen at ${where}: ${(cause as Error).message}`, {
    cause,
  })
}
