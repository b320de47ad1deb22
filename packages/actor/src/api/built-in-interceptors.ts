import type { ActorContext } from './actor-context.ts'
import type { ActorRef } from '../refs/actor-ref.ts'
import { typeOf } from './dead-letters.ts'
import type { Interceptor } from './interceptor.ts'

/** The built-in interceptors. Two with the same settings are equal, and the newer replaces the older. */

export function monitor(probe: ActorRef<unknown>): Interceptor<unknown> {
  return withEqualityKey('monitor', probe, {
    aroundReceive: (message, _context, receive) => {
      probe.tell(message)
      return receive(message)
    },
  })
}

export function logMessages(level: 'trace' | 'debug' | 'info'): Interceptor<unknown> {
  return withEqualityKey('logMessages', level, {
    aroundReceive: (message, context, receive) => {
      context.log[level]({ messageType: typeOf(message), message }, 'message')
      return receive(message)
    },
    aroundSignal: (signal, context, handle) => {
      context.log[level]({ signal: signal.type }, 'signal')
      return handle(signal)
    },
  })
}

/** A context whose logger adds `logFields` to each line. */
export interface LogScope {
  logFields?: object | undefined
}

/** Adds log fields while a handler runs, or until an async handler's promise settles. */
export function logFields(
  fixed: object,
  perMessage: ((message: unknown) => object) | undefined,
): Interceptor<unknown> {
  const within = <T>(context: ActorContext<unknown>, more: object | undefined, run: () => T): T => {
    const cell = context as LogScope
    const before = cell.logFields
    const fields = { ...before, ...fixed, ...more }
    // An abandoned handler must not overwrite a later handler's fields.
    const restore = (): void => {
      if (cell.logFields === fields) cell.logFields = before
    }
    cell.logFields = fields
    let result: T | undefined
    try {
      return (result = run())
    } finally {
      if (result instanceof Promise) result.then(restore, restore)
      else restore()
    }
  }
  // Compare closures by source text, so that a recursive behavior does not stack interceptors.
  const setting = `${Object.keys(fixed).join()} ${perMessage?.toString()}`
  return withEqualityKey('logFields', setting, {
    aroundStart: (context, start) => within(context, undefined, start),
    aroundReceive: (message, context, receive) =>
      within(context, perMessage?.(message), () => receive(message)),
    aroundSignal: (signal, context, handle) => within(context, undefined, () => handle(signal)),
  })
}

export function transform(into: (message: unknown) => unknown): Interceptor<unknown> {
  return { aroundReceive: (message, _context, receive) => receive(into(message)) }
}

function withEqualityKey(
  name: string,
  setting: unknown,
  interceptor: Interceptor<unknown>,
): Interceptor<unknown> {
  const own: Marked = {
    ...interceptor,
    mark: { name, setting },
    isSame: (other) => {
      const { mark } = other as Partial<Marked>
      return mark?.name === name && mark.setting === setting
    },
  }
  return own
}

interface Marked extends Interceptor<unknown> {
  readonly mark: { readonly name: string; readonly setting: unknown }
}
