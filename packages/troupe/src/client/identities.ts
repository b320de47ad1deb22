/**
 * An auth token and its user. If the client's token changes, open calls and subscriptions keep their original identity.
 */
export interface Identity {
  /** A sequence number, which is higher for a later token. */
  readonly order: number
  /**
   * The token that a synchronous token function returned, or empty after a sign-out. Undefined before the first token,
   * and for other token sources.
   */
  token: string | undefined
  /** The user's id, once a node has confirmed it. Empty for a service. */
  user: string | undefined
}

export type TokenSource = string | undefined | (() => unknown)

/** Starts a new `Identity` when a client's token changes. Runs in browsers too. */
export class Identities {
  latest: Identity = { order: 0, token: undefined, user: undefined }
  /**
   * Whether to call the token source before each request. False for a fixed token, or once the source returns a
   * promise.
   */
  isWatched: boolean
  readonly #source: TokenSource
  /** A token fetch already in progress, whose result the next hello frame uses. */
  #started: Promise<unknown> | undefined
  /** The first identity that a node accepted. Undefined until then, and null after a sign-out or user change. */
  #first: Identity | null | undefined

  constructor(source: TokenSource) {
    this.#source = source
    this.isWatched = typeof source === 'function'
  }

  /** Returns the identity for a new request. If the token source throws, the user counts as signed out. */
  current(): Identity {
    if (!this.isWatched) return this.latest
    try {
      const given = this.#read()
      if (isThenable(given)) this.#noteFetch(given)
    } catch {
      this.#note('')
    }
    return this.latest
  }

  /**
   * Checks only for a sign-out. Ignores new tokens, because a token function may return a new one each time, and the
   * node would have to check each one.
   */
  noticeSignOut(): void {
    if (!this.isWatched) return
    try {
      const given = (this.#source as () => unknown)()
      if (isThenable(given)) this.#noteFetch(given)
      else if (textOf(given) === '') this.#note('')
    } catch {
      this.#note('')
    }
  }

  async forHello(): Promise<[token: string, identity: Identity]> {
    const started = this.#started
    this.#started = undefined
    const given = (started && (await started)) || this.#read()
    const { latest } = this
    return [textOf(await given), latest]
  }

  /** Drops the prefetched token after a connection failure, because it may expire before the reconnect. */
  discardFetched(): void {
    this.#started = undefined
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

  #read(): unknown {
    const source = this.#source
    if (typeof source !== 'function') return source
    const given = source()
    this.isWatched = !isThenable(given)
    if (this.isWatched) this.#note(textOf(given))
    return given
  }

  #note(token: string): void {
    const { latest } = this
    // Requests may start before the app has a token. Give their identity the first token, so that they use it.
    if (latest.token === undefined) latest.token = token || undefined
    else if (token !== latest.token) this.#begin(token)
  }

  #noteFetch(token: PromiseLike<unknown>): void {
    this.isWatched = false
    this.#started = Promise.resolve(token).catch(() => undefined)
    // The promised token may belong to another user, so start a new identity.
    if (this.latest.token !== undefined) this.#begin(undefined)
  }

  #begin(token: string | undefined): void {
    this.latest = { order: this.latest.order + 1, token, user: undefined }
    if (token === '') this.#first = null
  }
}

/** Returns the token, or an empty one for anything but a string. The node refuses that with UNAUTHENTICATED. */
function textOf(given: unknown): string {
  return typeof given === 'string' ? given : ''
}

function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | undefined)?.then === 'function'
}
