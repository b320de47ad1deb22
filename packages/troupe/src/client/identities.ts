import type { SocketPlatform } from '../sockets/platform.ts'
import { TOKEN_TIMEOUT_MS } from '../sockets/token-pace.ts'

/**
 * An auth token and its user. If the client's token changes, open calls and subscriptions keep their original identity.
 */
export interface Identity {
  /** A sequence number, which is higher for a later token. */
  readonly order: number
  /** What the token function returned, or empty after a sign-out. Undefined before its first token, and without one. */
  token: string | undefined
  /** The user's id, once a node has confirmed it. Empty for a service. */
  user: string | undefined
}

export type TokenSource = string | undefined | (() => unknown)

/**
 * Receives the identities of a request, which is sent only if all are the connection's user's. Usually there is one. A
 * request that began during a fetch has those of that fetch and of the next, because the user may change between them.
 */
export type UseIdentities = (identities: readonly Identity[]) => void

/**
 * Starts a new `Identity` when a client's token changes. Runs in browsers too.
 *
 * The token function is never called while its last promise is pending, because a refresh token may be valid only once.
 */
export class Identities {
  latest: Identity = { order: 0, token: undefined, user: undefined }
  /** Whether the token function's last result was not a promise, so that it is cheap to poll. */
  isSynchronous = false
  readonly #source: TokenSource
  readonly #timers: Pick<SocketPlatform, 'after'>
  readonly #fetchFailed: (cause: unknown) => void
  /** The requests that the fetch in progress serves. Undefined if there is no fetch. */
  #served: UseIdentities[] | undefined
  /** The requests that began during that fetch, and share the next one. */
  #late: UseIdentities[] = []
  /** Whether `latest` was fetched since the last connection ended, so that a new connection can use it. */
  #isFresh = false
  /** The first identity that a node accepted. Undefined until then, and null after a sign-out or user change. */
  #first: Identity | null | undefined

  /**
   * The requests of a failed fetch get the previous identity. So `fetchFailed`, which is called before that, must end
   * the connection: the next one shows whether that user is still signed in.
   */
  constructor(
    source: TokenSource,
    timers: Pick<SocketPlatform, 'after'>,
    fetchFailed: (cause: unknown) => void,
  ) {
    this.#source = source
    this.#timers = timers
    this.#fetchFailed = fetchFailed
  }

  /**
   * Passes the identities of a new request to `use`: at once, or when its token is fetched. If the token function
   * throws, the user counts as signed out.
   */
  identify(use: UseIdentities): void {
    if (this.#served !== undefined) return void this.#late.push(use)
    try {
      this.#read()
    } catch {
      this.#note('')
    }
    this.#whenFetched(use)
  }

  /**
   * Checks a synchronous function for a sign-out, and calls `changed` if the identity may have changed. Ignores new
   * tokens, because a token function may return a new one each time, and the node would have to check each one.
   */
  noticeSignOut(changed: () => void): void {
    if (!this.isSynchronous) return
    const { latest } = this
    try {
      const given = (this.#source as () => unknown)()
      if (isThenable(given)) this.#fetch(given)
      else if (textOf(given) === '') this.#note('')
    } catch {
      this.#note('')
    }
    if (this.#served !== undefined || this.latest !== latest) this.#whenFetched(changed)
  }

  /** Resolves with the token for a `hello` frame. `isRenewal` means that the connection is open already. */
  async forHello(isRenewal: boolean): Promise<[token: string, identity: Identity]> {
    if (this.#served === undefined && (isRenewal || !this.#isFresh)) this.#read()
    const identity = await new Promise<Identity>((resolve) =>
      this.#whenFetched(() => resolve(this.latest)),
    )
    return [textOf(identity.token ?? this.#source), identity]
  }

  /** Drops the prefetched token after a connection failure, because it may expire before the reconnect. */
  discardFetched(): void {
    this.#isFresh = false
  }

  confirm(identity: Identity, user: string): void {
    identity.user ??= user
    if (this.#first === undefined) this.#first = identity
    if (this.#first?.user !== user) this.#first = null
    if (identity.user !== user && identity === this.latest)
      this.latest = { ...identity, order: identity.order + 1, user }
  }

  /**
   * Checks whether this token is older than the first token that a node accepted. That happens when a page loads with a
   * stale token. False after a sign-out or user change.
   */
  wasRefreshedAtLoad({ order }: Identity): boolean {
    return order < (this.#first?.order ?? 0)
  }

  #read(): void {
    const source = this.#source
    if (typeof source !== 'function') return
    this.#isFresh = false
    this.isSynchronous = true
    const given = source()
    if (isThenable(given)) this.#fetch(given)
    else this.#note(textOf(given))
  }

  #whenFetched(use: UseIdentities): void {
    if (this.#served === undefined) use([this.latest])
    else this.#served.push(use)
  }

  #fetch(token: PromiseLike<unknown>): void {
    this.isSynchronous = false
    this.#served = []
    let cancel: () => void
    void new Promise((resolve, reject) => {
      cancel = this.#timers.after(TOKEN_TIMEOUT_MS, () =>
        reject(new Error(`userToken did not resolve within ${TOKEN_TIMEOUT_MS} ms`)),
      )
      token.then(resolve, reject)
    }).then(
      (given) => {
        cancel()
        this.#isFresh = textOf(given) !== ''
        this.#note(textOf(given))
        this.#endFetch()
      },
      (cause: unknown) => {
        cancel()
        this.#fetchFailed(cause)
        this.#endFetch()
      },
    )
  }

  #endFetch(): void {
    const [served = [], late, earlier] = [this.#served, this.#late, this.latest]
    this.#served = undefined
    this.#late = []
    for (const use of served) use([earlier])
    if (late.length > 0)
      this.identify((next) => {
        for (const use of late) use([earlier, ...next])
      })
  }

  #note(token: string): void {
    const { latest } = this
    // Requests may start before the app has a token. Give their identity the first token, so that they use it.
    if (latest.token === undefined) latest.token = token || undefined
    else if (token !== latest.token) {
      this.latest = { order: latest.order + 1, token, user: undefined }
      if (token === '') this.#first = null
    }
  }
}

/** Returns the token, or an empty one for anything but a string. The node refuses that with UNAUTHENTICATED. */
function textOf(given: unknown): string {
  return typeof given === 'string' ? given : ''
}

function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | undefined)?.then === 'function'
}
