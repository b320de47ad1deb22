/** Gives a failed ask's error the stack of its caller. */
import { ActorError, type ActorErrorCode } from '../../base/errors.ts'
import { addCallSite } from './call-sites.ts'

/**
 * Creates an error without a stack, which would only show a timer or socket. `rejectionWithStack` adds the
 * caller's stack.
 */
export function errorWithoutStack(
  code: ActorErrorCode,
  text: string,
  options?: ErrorOptions,
): ActorError {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  const error = new ActorError(code, text, options)
  Error.stackTraceLimit = stackTraceLimit
  return error
}

/**
 * A thenable that rejects the promise resolved with it, once `ready` has resolved, and gives `error` the
 * stack of the functions that await that promise, followed by `site`.
 *
 * V8 builds an async stack trace by following the chain of promises from the running reaction. The
 * final `then(resolve)` settles nothing: it links that reaction to the caller's promise.
 */
export function rejectionWithStack(
  site: Error | undefined,
  error: ActorError,
  ready: Promise<void> = Promise.resolve(),
): unknown {
  return {
    // oxlint-disable-next-line unicorn/no-thenable
    then(resolve: () => void, reject: (error: unknown) => void): void {
      const askFailed = (): void => {
        Error.captureStackTrace(error)
        addCallSite(error, site)
        reject(error)
      }
      void ready.then(askFailed).then(resolve)
    },
  }
}
