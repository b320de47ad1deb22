/** One token of a client. A call or subscription keeps the identity under which it began. */
export interface Identity {
  /** Higher for a later token. */
  readonly order: number
  /** Empty after a sign-out. Undefined before the first token, and for tokens that are fetched asynchronously. */
  token: string | undefined
  /** The id of its user, once a node has said it. Empty for a service. */
  user: string | undefined
}

/** A token, or a function that returns the current one. */
export type TokenSource = string | undefined | (() => unknown)

/** Notices when the token of a client changes. Runs in browsers too. */
export class Identities {
  latest: Identity = { order: 0, token: undefined, user: undefined }
  /** The source is a function that has not returned a promise, so it is cheap to ask before each request. */
  isWatched: boolean
  readonly #source: TokenSource
  /** The promise by which `current` has found the source to be asynchronous. */
  #started: Promise<unknown> | undefined
  /** The first token that a node has accepted. Null after a sign-out or another user. */
  #first: Identity | null | undefined

  constructor(source: TokenSource) {
    this.#source = source
    this.isWatched = typeof source === 'function'
  }

  /** The identity of a request that begins now. A source that throws has no token. */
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

  /** Looks only for a sign-out, so a function that signs a new token each time causes no work on the node. */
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

  /** The token for a hello frame, and its identity. Rejects if the source does. */
  async forHello(): Promise<[token: string, identity: Identity]> {
    const started = this.#started
    this.#started = undefined
    const given = (started && (await started)) || this.#read()
    const { latest } = this
    return [textOf(await given), latest]
  }

  /** The connection has failed, so a token that was fetched for it may expire before the next one. */
  discardFetched(): void {
    this.#started = undefined
  }

  /** A node has accepted the token of `identity` for `user`. */
  confirm(identity: Identity, user: string): void {
    identity.user ??= user
    if (this.#first === undefined) this.#first = identity
    if (this.#first?.user !== user) this.#first = null
    if (identity.user !== user && identity === this.latest)
      this.latest = { ...identity, order: identity.order + 1, user }
  }

  /** Whether the page was loaded with this token, and has replaced it with the accepted one without a sign-out. */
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
    // A page may start its first requests just before it stores its first token, or while it fetches one.
    if (latest.token === undefined) latest.token = token || undefined
    else if (token !== latest.token) this.#begin(token)
  }

  #noteFetch(token: PromiseLike<unknown>): void {
    this.isWatched = false
    this.#started = Promise.resolve(token).catch(() => undefined)
    // The function has dropped the token that it kept, and is fetching one that may be another user's.
    if (this.latest.token !== undefined) this.#begin(undefined)
  }

  #begin(token: string | undefined): void {
    this.latest = { order: this.latest.order + 1, token, user: undefined }
    if (token === '') this.#first = null
  }
}

/** The node refuses an empty token with UNAUTHENTICATED. */
function textOf(given: unknown): string {
  return typeof given === 'string' ? given : ''
}

function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | undefined)?.then === 'function'
}
