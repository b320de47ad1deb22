import { type AsyncHook, createHook, executionAsyncResource } from 'node:async_hooks'
import { keyOf } from './culprit-list.ts'
import type { Execution } from './guard.ts'

/** The `Execution` (one attempt to run application code) to which running code is attributed. */
export interface Owner {
  /** Identifies the execution to the watchdog thread. Never 0. */
  readonly token: number
  /** The number that `Watchdog.add` gave the node. */
  readonly node: number
  readonly label: string
  /**
   * For a retry, the monotonic time until which its async callbacks are tracked. It is 0 for first attempts, and after
   * tracking ends.
   */
  followedUntil: number
}

/** The layout of the shared `Int32Array` that the watchdog thread reads. */
export const CELL = {
  token: 0,
  node: 1,
  length: 2,
  writes: 3,
  heartbeat: 4,
  debugged: 5,
  done: 6,
} as const

/**
 * Tracks which execution is running, in shared memory that the watchdog thread reads.
 *
 * For a first attempt, only synchronous code is tracked. For a retry, an async hook also tracks its promises and
 * callbacks. The hook slows every promise, so it is enabled only for retries.
 */
export class Attribution {
  readonly cells: Int32Array = new Int32Array(new SharedArrayBuffer(4 * Object.keys(CELL).length))
  /** The label of the running execution, in UTF-16. */
  readonly label: Buffer = Buffer.from(new SharedArrayBuffer(2 * LABEL_LENGTH_MAX))
  readonly #now: () => number
  readonly #followed = new Set<Owner>()
  /** The stack of executions to restore as nested async callbacks return. */
  readonly #outer: (Owner | undefined)[] = []
  readonly #hook: AsyncHook = createHook({
    init: (_id, type, _trigger, resource: Tagged) => {
      const owner = this.#current
      if (owner === undefined || owner.followedUntil === 0) return
      resource[OWNER] = owner
      if (type === 'Microtask') resource[IS_MICROTASK] = true
    },
    before: () => {
      this.#lastMicrotask = undefined
      this.#outer.push(this.#current)
      this.#show(this.#ownerOfResource())
    },
    after: () => {
      const isMicrotask = (executionAsyncResource() as Tagged | undefined)?.[IS_MICROTASK]
      this.#lastMicrotask = isMicrotask ? this.#current : undefined
      this.#show(this.#outer.pop())
    },
  })
  #current: Owner | undefined
  #written: Owner | undefined
  /** The execution whose `queueMicrotask` callback just ended, if any. */
  #lastMicrotask: Owner | undefined
  #token = 0

  constructor(now: () => number) {
    this.#now = now
  }

  /** The execution that started the running code, or created the promise whose rejection is being reported. */
  get owner(): Owner | undefined {
    return this.#current ?? this.#ownerOfResource()
  }

  /**
   * The execution that threw an uncaught exception. A microtask ends before Node.js reports its exception, so this
   * falls back to `#lastMicrotask`.
   */
  get thrower(): Owner | undefined {
    return this.owner ?? this.#lastMicrotask
  }

  run<T>(node: number, execution: Execution, code: () => T): T {
    const token = (this.#token = (this.#token % TOKEN_MAX) + 1)
    const owner: Owner = { token, node, label: labelOf(execution), followedUntil: 0 }
    return execution.isRetry
      ? this.#follow(owner, code, execution.isLong)
      : this.#runAs(owner, code)
  }

  /** Stops tracking retries whose `followedUntil` has passed. Call it outside any execution. */
  sweep(now: number): void {
    for (const owner of this.#followed) {
      if (owner.followedUntil > now) continue
      owner.followedUntil = 0
      this.#followed.delete(owner)
    }
    if (this.#followed.size === 0) this.#hook.disable()
    this.#outer.length = 0
    this.#lastMicrotask = undefined
    this.#show(undefined)
  }

  #runAs<T>(owner: Owner, code: () => T): T {
    const outer = this.#current
    this.#show(owner)
    try {
      return code()
    } finally {
      this.#show(outer)
    }
  }

  #follow<T>(owner: Owner, code: () => T, isLong = false): T {
    if (this.#followed.size === 0) this.#hook.enable()
    this.#followed.add(owner)
    owner.followedUntil = this.#now() + (isLong ? LONG_FOLLOW_MS_MAX : FOLLOW_MS_MAX)
    const finished = (): void => {
      owner.followedUntil = Math.min(owner.followedUntil, this.#now() + LINGER_MS)
    }
    let result: T | undefined
    try {
      return (result = this.#runAs(owner, code))
    } finally {
      // Await only native promises: other thenables, such as query builders, may rerun on each `then`.
      if (result instanceof Promise) void result.then(finished, finished)
      else finished()
    }
  }

  #ownerOfResource(): Owner | undefined {
    const owner = (executionAsyncResource() as Tagged | undefined)?.[OWNER]
    return owner !== undefined && owner.followedUntil > 0 ? owner : undefined
  }

  /**
   * Publishes `owner` to the watchdog thread. Before changing the label, clears `CELL.token` and increments
   * `CELL.writes`, so that the watchdog ignores a half-written label.
   */
  #show(owner: Owner | undefined): void {
    if (owner === this.#current) return
    const { cells } = this
    if (owner !== undefined && owner !== this.#written) {
      if (this.#current !== undefined) Atomics.store(cells, CELL.token, 0)
      Atomics.add(cells, CELL.writes, 1)
      cells[CELL.node] = owner.node
      cells[CELL.length] = this.label.write(owner.label, 'utf16le')
      this.#written = owner
    }
    this.#current = owner
    Atomics.store(cells, CELL.token, owner?.token ?? 0)
  }
}

/** Builds a label that is stable across attempts and fits the shared memory. */
export function labelOf({ entity, name, attemptId }: Execution): string {
  const label = `${name}\0${entity}\0${attemptId}`
  if (label.length <= LABEL_LENGTH_MAX) return label
  return `${name.slice(0, 200)}\0${entity.slice(0, 500)}\0${keyOf(label)}`
}

export function fieldsOf(label: string): { readonly entity: string; readonly method: string } {
  const [method = '', entity = ''] = label.split('\0')
  return { entity, method }
}

const OWNER = Symbol('execution')
const IS_MICROTASK = Symbol('microtask')
type Tagged = { [OWNER]?: Owner; [IS_MICROTASK]?: true }

const LABEL_LENGTH_MAX = 1_024
const TOKEN_MAX = 2 ** 30 - 1
/**
 * How long a finished retry stays tracked, because its callbacks can still crash the process before the result is
 * stored.
 */
const LINGER_MS = 1_000
/** The longest time for which a retry's callbacks are tracked, in case its promise never settles. */
const FOLLOW_MS_MAX = 5 * 60_000
const LONG_FOLLOW_MS_MAX = 6 * 3_600_000
