import { subscribe, unsubscribe } from 'node:diagnostics_channel'

/** The fields of a request in undici's diagnostics channels. */
interface Request {
  readonly origin: unknown
  readonly path: string
  readonly upgrade?: unknown
}

/**
 * The open requests of undici, which implements `fetch`. `HttpRequests` sees only calls of the global function, but an
 * SDK or a spy calls a reference that it has taken earlier.
 */
export class CapturedFetches {
  /** For each request: the polls since it began or, once it has them, since its response headers. */
  readonly #pending = new Map<Request, { polls: number; hasHeaders: boolean }>()
  /** The URLs, without their query, that have sent no headers in time, such as long polls. */
  readonly #ignored = new Set<string>()

  get hasPending(): boolean {
    return this.#pending.size > 0
  }

  /** Observes requests until the result is called. */
  intercept(): () => void {
    const listener = (message: unknown, channel: string | symbol): void => {
      const { request } = message as { request: Request }
      if (channel === HEADERS && this.#pending.has(request))
        this.#pending.set(request, { polls: 0, hasHeaders: true })
      else if (channel !== CREATED) this.#pending.delete(request)
      else if (!request.upgrade && !this.#ignored.has(urlOf(request)))
        this.#pending.set(request, { polls: 0, hasHeaders: false })
    }
    for (const channel of CHANNELS) subscribe(channel, listener)
    return () => {
      for (const channel of CHANNELS) unsubscribe(channel, listener)
      this.#pending.clear()
    }
  }

  /** Counts one poll, and ends the waits that are too long. `onGiveUp` gets the origin of each request that has no headers after `pollsMax`. */
  polled(pollsMax: number, onGiveUp: (origin: string) => void): void {
    for (const [request, wait] of this.#pending) {
      if (++wait.polls <= (wait.hasHeaders ? BODY_POLLS_MAX : pollsMax)) continue
      this.#pending.delete(request)
      if (wait.hasHeaders) continue
      this.#ignored.add(urlOf(request))
      onGiveUp(String(request.origin))
    }
  }
}

function urlOf({ origin, path }: Request): string {
  return `${String(origin)}${path.split('?', 1)[0]}`
}

const CREATED = 'undici:request:create'
const HEADERS = 'undici:request:headers'
/** A stream, or a large body that the caller does not read, never completes. */
const BODY_POLLS_MAX = 250
const CHANNELS = [CREATED, HEADERS, 'undici:request:trailers', 'undici:request:error']
