import { ReplicatorError, type ReplicatorErrorCode } from '@troupe/replicator'

/** Returns a handler for `catch` that turns the error with this code into undefined, and throws any other. */
export function ignoring(code: ReplicatorErrorCode): (error: unknown) => undefined {
  return (error) => {
    if (!(error instanceof ReplicatorError && error.code === code)) throw error
  }
}
