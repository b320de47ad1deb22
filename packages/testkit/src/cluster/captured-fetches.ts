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
  /** The polls for which each request has kept virtual time waiting. */
  readonly #pending = new Map<Request, number>()
  /** The URLs, without their query, that have outlasted the wait. They are long polls or streams. */
  readonly #ignored = new Set<string>()

  get hasPending(): boolean {
    return this.#pending.size > 0
  }

  /** Observes requests until the result is called. */
  intercept(): () => void {
    const listener = (message: unknown, channel: string | symbol): void => {
      const { request } = message as { request: Request }
      if (channel !== CREATED) this.#pending.delete(request)
      else if (!request.upgrade && !this.#ignored.has(urlOf(request))) this.#pending.set(request, 0)
    }
    for (const channel of CHANNELS) subscribe(channel, listener)
    return () => {
      for (const channel of CHANNELS) unsubscribe(channel, listener)
      this.#pending.clear()
    }
  }

  /** Counts one poll. Stops waiting for each request that has had `pollsMax`, and passes its origin to `onGiveUp`. */
  polled(pollsMax: number, onGiveUp: (origin: string) => void): void {
    for (const [request, polls] of this.#pending) {
      this.#pending.set(request, polls + 1)
      if (polls < pollsMax) continue
      this.#pending.delete(request)
      this.#ignored.add(urlOf(request))
      onGiveUp(String(request.origin))
    }
  }
}

function urlOf({ origin, path }: Request): string {
  return `${String(origin)}${path.split('?', 1)[0]}`
}

const CREATED = 'undici:request:create'
const CHANNELS = [CREATED, 'undici:request:trailers', 'undici:request:error']
