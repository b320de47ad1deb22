import type { Counts, Crdt } from '@troupe/crdt'
import type { AnyKey, Key } from '@troupe/replicator/keys'
import { EdgeError } from '../errors.ts'
import { exceeds, FRAMES_PER_SECOND, READS_MAX, replicaIdOf, type ToClient } from '../protocol.ts'
import { amountOf, checkKey, checkWait } from './arguments.ts'
import { Exchange } from './exchange.ts'
import { type Ledger, type LedgerRecord, pendingIn, type Slot, unconfirmed } from './ledger.ts'
import { Link } from './link.ts'
import { Mirror } from './mirror.ts'
import type { EdgePlatform } from './platform.ts'
import type { SavedState } from './saved-state.ts'
import type { Edge, EdgeStatus, EdgeWaitOptions, OpenEdgeOptions } from './types.ts'

/** The key of a throttle timer. Function keys give each `onStatus` listener its own timer. */
type Pause = 'frames' | 'upload' | 'cache' | (() => unknown)

export class EdgeReplica implements Edge {
  readonly #saved: SavedState
  readonly #platform: EdgePlatform
  readonly #options: Omit<OpenEdgeOptions, 'storage'>
  readonly #link: Link
  readonly #mirrors = new Map<string, Mirror>()
  readonly #subscribers = new Map<Mirror, number>()
  readonly #unsaved = new Set<Mirror>()
  readonly #observers = new Set<() => unknown>()
  readonly #pauses = new Map<Pause, () => void>()
  /** The error messages already reported. Cleared when the replica is synced or the set is full. */
  readonly #reported = new Set<string>()
  #ledger: LedgerRecord
  #pending: ReadonlyMap<string, Slot>
  #exchange: Exchange | undefined
  #linkError: EdgeError | undefined
  #updates = 0
  #lastUpdate: Promise<unknown> = Promise.resolve()
  #syncWaits = 0
  #frames = 0
  #isAdvanceQueued = false
  #closing: Promise<void> | undefined

  constructor(
    urls: readonly string[],
    options: Omit<OpenEdgeOptions, 'storage'>,
    saved: SavedState,
    platform: EdgePlatform,
  ) {
    this.#saved = saved
    this.#platform = platform
    this.#options = options
    this.#ledger = saved.ledger
    this.#pending = pendingIn(saved.ledger)
    this.#link = new Link({ urls, token: options.token }, platform, {
      receive: (message) => this.#receive(message),
      lost: (error) => {
        this.#exchange = undefined
        this.#linkError = error
        if (error && error.code !== 'UNREACHABLE') this.#reportOnce(error)
        this.#advance()
      },
    })
    saved.storage.watch?.(() => this.#reload())
    if (!options.offline) this.connect()
  }

  get replicaId(): string {
    return replicaIdOf(this.#ledger.secret)
  }

  get status(): EdgeStatus {
    const exchange = this.#exchange
    if (exchange === undefined) return 'offline'
    if (this.#updates > 0 || this.#pending.size > 0) return 'syncing'
    return [...this.#mirrors.values()].every((mirror) => exchange.isCurrent(mirror))
      ? 'synced'
      : 'syncing'
  }

  get error(): EdgeError | undefined {
    return this.#errorOf([...this.#mirrors.values(), ...this.#pending.keys()])
  }

  read<T extends Crdt, View>(key: Key<T, View>): View | undefined {
    const mirror = this.#find(key)
    if (mirror === undefined)
      throw new EdgeError(
        'NOT_SUBSCRIBED',
        `${key.name} is not subscribed; call subscribe(key) before read(key)`,
      )
    return mirror.value as View | undefined
  }

  async update(key: AnyKey, modify: (counter: never) => unknown): Promise<void> {
    const amount = amountOf(key, modify)
    await this.#change((ledger) => ledger.add(key.name, key.type.typeName, amount))
  }

  unsynced(key: AnyKey): number {
    checkKey(key)
    let amount = 0
    for (const slot of this.#pending.values()) {
      if (slot.name !== key.name) continue
      const { up, down } = unconfirmed(slot)
      amount += up + down
    }
    return amount
  }

  async discard(key: AnyKey): Promise<void> {
    checkKey(key)
    await this.#change((ledger) => ledger.discard(key.name))
  }

  subscribe<T extends Crdt, View>(
    key: Key<T, View>,
    listener?: (change: { name: string; value: View }) => unknown,
    { onDeleted }: { readonly onDeleted?: (name: string) => void } = {},
  ): () => void {
    const mirror = this.#retain(key)
    let version = -1
    let value: View | undefined
    const stop = this.#observe(() => {
      if (version === mirror.version || !(listener || onDeleted)) return undefined
      const before = value
      version = mirror.version
      value = mirror.value as View | undefined
      return value ? listener?.({ name: key.name, value }) : before && onDeleted?.(key.name)
    })
    return () => {
      if (stop()) this.#release(mirror)
    }
  }

  onStatus(listener: (status: EdgeStatus) => unknown): () => void {
    let last: { status: EdgeStatus; cause: string | undefined } | undefined
    let pauseMs = ERROR_PAUSE_MIN_MS
    const observer = (): unknown => {
      const { status, error } = this
      // While offline, compare error codes rather than messages, because each retry's message may name another URL.
      const cause = status === 'offline' ? error?.code : error?.message
      if (status !== last?.status) pauseMs = ERROR_PAUSE_MIN_MS
      else if (cause === last.cause) return undefined
      else if (status === 'offline') {
        // Throttle error notifications, because a listener that responds by calling connect() would bypass the
        // reconnect backoff.
        if (this.#pauses.has(observer)) return undefined
        if (error) {
          this.#pause(observer, pauseMs)
          pauseMs = Math.min(2 * pauseMs, ERROR_PAUSE_MAX_MS)
        }
      }
      last = { status, cause }
      return listener(status)
    }
    return this.#observe(observer)
  }

  async whenReached<T extends Crdt, View>(
    key: Key<T, View>,
    threshold: View | ((value: View) => boolean),
    options: EdgeWaitOptions = {},
  ): Promise<View> {
    const mirror = this.#retain(key)
    let value: Crdt | undefined
    try {
      await this.#wait(`${key.name} did not reach the threshold`, options, () => {
        if (value && !mirror.value)
          throw (
            this.#exchange?.refusalOf(mirror) ??
            new EdgeError('KEY_DELETED', `${key.name} was deleted`)
          )
        value = mirror.value
        if (value === undefined) return [mirror]
        const isReached =
          typeof threshold === 'function'
            ? (threshold as (value: unknown) => boolean)(value)
            : value.includes(threshold as Crdt)
        return isReached ? undefined : [mirror]
      })
      return value as View
    } finally {
      this.#release(mirror)
    }
  }

  async whenSynced(options: EdgeWaitOptions = {}): Promise<void> {
    let mirrors = [...this.#mirrors.values()]
    let isAwaited: ((entry: [id: string, slot: Slot]) => boolean) | undefined
    void this.#lastUpdate.then(() => {
      const { secret } = this.#ledger
      const awaited = this.#pending
      // If the replica id has changed, earlier updates may have moved to the new id. So wait for all unsynced counts.
      isAwaited = ([id, slot]) =>
        secret !== this.#ledger.secret ||
        exceeds(awaited.get(id)?.total ?? slot.confirmed, slot.confirmed)
      this.#advance()
    })
    this.#syncWaits++
    try {
      await this.#wait('not synced', options, () => {
        const exchange = this.#exchange
        if (exchange === undefined || isAwaited === undefined) return []
        mirrors = mirrors.filter(
          (mirror) => this.#subscribers.has(mirror) && !exchange.isCurrent(mirror),
        )
        const open = [...mirrors, ...[...this.#pending].filter(isAwaited).map(([id]) => id)]
        return open.length > 0 ? open : undefined
      })
    } finally {
      this.#syncWaits--
    }
    if (!this.#closing) await this.#saveCache()
  }

  connect(): void {
    this.#checkOpen()
    this.#linkError = undefined
    this.#link.start()
    this.#advance()
  }

  disconnect(): void {
    this.#link.stop()
    if (!this.#closing) void this.#saveCache()
  }

  close(): Promise<void> {
    if (this.#closing === undefined) {
      this.#closing = this.#saveCache().then(() => this.#saved.close())
      this.#link.stop()
      this.#observers.clear()
      for (const cancel of this.#pauses.values()) cancel()
    }
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #checkOpen(): void {
    if (this.#closing)
      throw new EdgeError('EDGE_CLOSED', 'this edge replica is closed; open another with openEdge')
  }

  #find(key: AnyKey): Mirror | undefined {
    const mirror = this.#mirrors.get(key?.name)
    if (mirror?.key === key && mirror) return mirror
    checkKey(key)
    if (mirror === undefined || mirror.key.type.typeName === key.type.typeName) return mirror
    throw new EdgeError(
      'KEY_HAS_OTHER_TYPE',
      `${key.name} is subscribed as ${mirror.key.type.typeName}, not as ${key.type.typeName}`,
    )
  }

  #retain(key: AnyKey): Mirror {
    this.#checkOpen()
    this.#link.checkToken()
    let mirror = this.#find(key)
    if (mirror === undefined) {
      if (this.#mirrors.size >= READS_MAX)
        throw new EdgeError(
          'TOO_MANY_KEYS',
          `${READS_MAX} keys are subscribed; unsubscribe from one before ${key.name}`,
        )
      mirror = new Mirror(key, this.#saved.cache.get(key.name))
      mirror.setOwn(this.#ledger.slots)
      this.#mirrors.set(key.name, mirror)
    }
    this.#subscribers.set(mirror, (this.#subscribers.get(mirror) ?? 0) + 1)
    this.#advance()
    return mirror
  }

  #release(mirror: Mirror): void {
    const left = (this.#subscribers.get(mirror) ?? 0) - 1
    if (left > 0) return void this.#subscribers.set(mirror, left)
    this.#subscribers.delete(mirror)
    this.#mirrors.delete(mirror.key.name)
    this.#exchange?.close(mirror)
    if (this.#unsaved.has(mirror)) void this.#saveCache()
    this.#advance()
  }

  #change(step: (ledger: Ledger) => void): Promise<void> {
    this.#checkOpen()
    this.#link.checkToken()
    const done = this.#saved.change(step).finally(() => {
      if (--this.#updates === 0 || this.#ledger !== this.#saved.ledger) this.#advance()
    })
    this.#lastUpdate = Promise.allSettled([this.#lastUpdate, done]).then(() => {})
    if (this.#updates++ === 0) this.#advance()
    return done
  }

  #reload(): void {
    if (!this.#closing)
      this.#saved
        .change(() => {})
        .then(
          () => this.#advance(),
          (error: EdgeError) => this.#reportOnce(error),
        )
  }

  #receive(message: ToClient): void {
    const exchange = this.#exchange
    if (message.type === 'Welcome') {
      this.#exchange = new Exchange()
      this.#linkError = undefined
    } else if (message.type === 'Pong') {
      exchange?.retryRefused()
      // Reload the storage, because another tab may have died between committing a change and announcing it.
      if (this.#saved.storage.watch) this.#reload()
    } else if (exchange) {
      const outcome = exchange.receive(message)
      if (outcome?.type === 'Received') this.#unsaved.add(outcome.mirror)
      else if (outcome?.type === 'Refused') {
        if (outcome.dropped) this.#unsaved.add(outcome.dropped)
        this.#reportOnce(outcome.error)
      } else if (outcome) return void this.#record(exchange, outcome.slot, outcome.held)
    }
    this.#advance()
  }

  async #record(exchange: Exchange, slot: Slot, held: Counts | undefined): Promise<void> {
    try {
      if (held === undefined) await this.#saved.change((ledger) => ledger.restart(slot))
      else if (!(await this.#saved.change((ledger) => ledger.confirm(slot, held))))
        this.#report(
          new EdgeError(
            'STORAGE_ROLLED_BACK',
            `the cluster holds more of ${slot.name} than this storage counted: it was restored or cloned, and updates since then may be lost. Continuing under a new replica id`,
          ),
        )
      exchange.recorded(slot)
      this.#advanceSoon()
    } catch (error) {
      if (this.#exchange === exchange) this.#link.fail(error as EdgeError)
    }
  }

  /** Defers `#advance`, so that it runs once for all the replies that shared a transaction. */
  #advanceSoon(): void {
    if (this.#isAdvanceQueued) return
    this.#isAdvanceQueued = true
    void Promise.resolve().then(() => {
      this.#isAdvanceQueued = false
      this.#advance()
    })
  }

  #advance(): void {
    if (this.#ledger !== this.#saved.ledger) {
      const { slots } = (this.#ledger = this.#saved.ledger)
      this.#pending = pendingIn(this.#ledger)
      const byName = new Map<string, Slot[]>()
      for (const name of this.#mirrors.keys()) byName.set(name, [])
      for (const slot of slots) byName.get(slot.name)?.push(slot)
      for (const [name, mirror] of this.#mirrors) mirror.setOwn(byName.get(name) ?? [])
    }
    this.#send()
    if (this.#unsaved.size > 0 && !this.#pauses.has('cache')) {
      this.#pause('cache', CACHE_PAUSE_MS)
      void this.#saveCache()
    }
    if (this.status === 'synced') {
      this.#link.resetBackoff()
      this.#reported.clear()
    }
    for (const observer of this.#observers) this.#notify(observer)
  }

  #send(): void {
    if (!this.#pauses.has('frames')) this.#frames = 0
    if (this.#exchange === undefined || this.#frames >= FRAMES_PER_PAUSE) return
    const pending = this.#syncWaits > 0 || !this.#pauses.has('upload') ? this.#pending : new Map()
    let hasUploaded = false
    for (const message of this.#exchange.outgoing(this.#mirrors.values(), pending)) {
      this.#link.send(message)
      this.#pause('frames', FRAMES_PAUSE_MS)
      hasUploaded ||= message.type === 'Write'
      if (++this.#frames >= FRAMES_PER_PAUSE) return
    }
    if (hasUploaded) this.#pause('upload', this.#options.syncIntervalMs ?? 100)
  }

  #pause(name: Pause, delayMs: number): void {
    if (this.#pauses.has(name)) return
    const resume = (): void => {
      this.#pauses.delete(name)
      this.#advance()
    }
    this.#pauses.set(name, this.#platform.after(delayMs, resume))
  }

  #saveCache(): Promise<void> {
    const entries = Array.from(
      this.#unsaved,
      (mirror) => [mirror.key.name, mirror.toCached()] as const,
    )
    this.#unsaved.clear()
    return this.#saved.saveCache(entries).catch((error: EdgeError) => this.#reportOnce(error))
  }

  /** Waits until `awaited` returns undefined. Until then, `awaited` lists the unfinished subscriptions and writes. */
  async #wait(
    failure: string,
    options: EdgeWaitOptions,
    awaited: () => readonly (Mirror | string)[] | undefined,
  ): Promise<void> {
    checkWait(options)
    const { timeoutMs = 30_000, signal } = options
    const cleanups: (() => unknown)[] = []
    try {
      await new Promise<void>((resolve, reject) => {
        const check = (): void => {
          try {
            signal?.throwIfAborted()
            this.#checkOpen()
            const subjects = awaited()
            if (subjects === undefined) return resolve()
            const error = this.#errorOf(subjects)
            if (error && error.code !== 'UNREACHABLE') reject(error)
          } catch (error) {
            reject(error)
          }
        }
        const expire = (): void =>
          reject(
            new EdgeError(
              'EDGE_TIMED_OUT',
              `${failure} within ${timeoutMs} ms (${this.error?.message ?? this.status})`,
            ),
          )
        signal?.addEventListener('abort', check)
        cleanups.push(this.#observe(check), this.#platform.after(timeoutMs, expire), () =>
          signal?.removeEventListener('abort', check),
        )
      })
    } finally {
      for (const cleanup of cleanups) cleanup()
    }
  }

  #errorOf(subjects: readonly (Mirror | string)[]): EdgeError | undefined {
    return (
      this.#linkError ?? subjects.map((subject) => this.#exchange?.refusalOf(subject)).find(Boolean)
    )
  }

  #observe(observer: () => unknown): () => boolean {
    this.#observers.add(observer)
    this.#notify(observer)
    return () => this.#observers.delete(observer)
  }

  #notify(observer: () => unknown): void {
    try {
      const result = observer()
      if (result instanceof Promise) result.catch((error) => this.#report(error))
    } catch (error) {
      this.#report(error)
    }
  }

  #reportOnce(error: EdgeError): void {
    if (this.#reported.has(error.message)) return
    if (this.#reported.size >= READS_MAX) this.#reported.clear()
    this.#reported.add(error.message)
    this.#report(error)
  }

  #report(error: unknown): void {
    const { onError = console.error } = this.#options
    try {
      onError(error)
    } catch (thrown) {
      console.error(thrown)
    }
  }
}

const CACHE_PAUSE_MS = 500
const ERROR_PAUSE_MIN_MS = 1_000
const ERROR_PAUSE_MAX_MS = 15_000
const FRAMES_PAUSE_MS = 200
/** The frame limit per `FRAMES_PAUSE_MS`: half the rate that nodes allow. */
const FRAMES_PER_PAUSE = (FRAMES_PER_SECOND * FRAMES_PAUSE_MS) / 2_000
