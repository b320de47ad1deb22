import { catchIfPromise, unsuppressed } from './errors.ts'

/**
 * The runtime's structured logger, which takes fields and a constant phrase. The default is pino. The core never logs
 * per message.
 */
export interface Logger {
  /** Logs per-message detail. Disable it in production. */
  trace(fields: object, phrase: string): void
  /** Logs protocol decisions and their reasons. */
  debug(fields: object, phrase: string): void
  /** Logs starts, stops and membership changes. The volume is independent of message traffic. */
  info(fields: object, phrase: string): void
  /** Logs a degradation that was handled. */
  warn(fields: object, phrase: string): void
  /** Logs a problem that requires action. */
  error(fields: object, phrase: string): void
  /** Returns a logger that adds `bindings` to every line. */
  child(bindings: Record<string, unknown>): Logger
}

/**
 * Wraps `logger` so that it never throws: the runtime logs from timer and socket callbacks, where an exception would
 * end the process. `onFailure` is called for each lost line. Other members, such as pino's `level`, are passed through.
 */
export function guardedLogger(logger: Logger, onFailure: (error: unknown) => void): Logger {
  const at =
    (level: Exclude<keyof Logger, 'child'>) =>
    (...args: Parameters<Logger['info']>): void => {
      try {
        args[0] = withErrorsShown(args[0])
        catchIfPromise(logger[level](...args), onFailure)
      } catch (error) {
        onFailure(error)
      }
    }
  const guarded: Logger = {
    trace: at('trace'),
    debug: at('debug'),
    info: at('info'),
    warn: at('warn'),
    error: at('error'),
    child(...args) {
      try {
        return guardedLogger(logger.child(...args), onFailure)
      } catch (error) {
        onFailure(error)
        return guarded
      }
    },
  }
  return new Proxy(guarded, {
    get: (_, key): unknown => Reflect.get(Object.hasOwn(guarded, key) ? guarded : logger, key),
    set: (_, key, value) => Reflect.set(Object.hasOwn(guarded, key) ? guarded : logger, key, value),
  })
}

/** Replaces a `SuppressedError`, as the fields, their `err` or its `cause`, with an error that a logger can show. */
function withErrorsShown(fields: object): object {
  if (Error.isError(fields)) return shown(fields)
  const { err } = Object(fields) as { err?: unknown }
  if (!Error.isError(err)) return fields
  const replacement = shown(err)
  return replacement === err ? fields : { ...fields, err: replacement }
}

function shown(error: Error): Error {
  const cause = unsuppressed(error.cause)
  if (Object.is(cause, error.cause)) return unsuppressed(error)
  const { name, message, stack } = error
  return Object.assign(new Error(message), error, { name, stack, cause })
}
