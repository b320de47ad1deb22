import { onRejection } from './errors.ts'

/**
 * What the runtime logs through: constant phrases with fields. pino fits, and is the default.
 * The core never logs per message.
 */
export interface Logger {
  /** Every message: off in production. */
  trace(fields: object, phrase: string): void
  /** Decisions of protocols, with reasons. */
  debug(fields: object, phrase: string): void
  /** Starts, stops and what members do: bounded by events, never by messages. */
  info(fields: object, phrase: string): void
  /** Something is degraded and was dealt with. */
  warn(fields: object, phrase: string): void
  /** Someone has to act. */
  error(fields: object, phrase: string): void
  /** A logger that adds `bindings` to every line. */
  child(bindings: Record<string, unknown>): Logger
}

/**
 * `logger` with log calls that never throw: the runtime logs from timer and socket callbacks, where an
 * exception would end the process. `onFailure` is called for each lost line. Other members, such as
 * pino's `level`, are passed through.
 */
export function guardedLogger(logger: Logger, onFailure: (error: unknown) => void): Logger {
  const at =
    (level: Exclude<keyof Logger, 'child'>) =>
    (...args: Parameters<Logger['info']>): void => {
      try {
        onRejection(logger[level](...args), onFailure)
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
