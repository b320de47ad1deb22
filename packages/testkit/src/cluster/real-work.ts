import {
  AsyncResource,
  asyncWrapProviders,
  createHook,
  executionAsyncResource,
} from 'node:async_hooks'
import { subtle } from 'node:crypto'
import { MessagePort } from 'node:worker_threads'
import { Gzip } from 'node:zlib'
import { elapsed, isDoneWithin, settled } from '../real-time.ts'
import { isCallbackCall, watchCryptoCalls } from './crypto-calls.ts'

/** One operation that runs outside the event loop. */
interface Job {
  /** The job's kind, as shown in warnings. */
  readonly name: string
  /** False if the job may never finish, like a worker message without a reply. */
  readonly isFinite: boolean
  /** Detects completion without a callback. */
  readonly isOver?: () => boolean
  waitedFrom?: number
}

/**
 * The work that simulated code hands to other threads: `node:crypto`, Web Crypto, `node:fs`, `node:zlib`,
 * DNS lookups, native addons, WebAssembly compilation, worker threads and module loaders. Virtual time stops until it is done.
 *
 * An async hook finds most of it, because modules keep references such as `promisify(scrypt)` from before the test.
 */
export class RealWork {
  /** Describes the latest work that virtual time does not wait for. */
  unawaited: string | undefined
  /** The pending jobs, by async resource. */
  readonly #jobs = new Map<object, Job>()
  readonly #ignored = new Set<string>()
  readonly #addons = new WeakSet<object>()
  readonly #isOnNode: () => boolean
  readonly #waitMs: number
  #wake: (() => void) | undefined
  readonly #hook = createHook({
    init: (_id, type, _trigger, resource) => {
      if (type !== 'PROMISE') this.#created(type, resource)
    },
    before: () => {
      if (this.#jobs.size > 0) this.#ended(executionAsyncResource())
    },
  })

  constructor(isOnNode: () => boolean, waitMs = 3_000) {
    this.#isOnNode = isOnNode
    this.#waitMs = waitMs
    watchCryptoCalls()
  }

  get hasPending(): boolean {
    for (const [key, { isOver }] of this.#jobs) if (isOver?.()) this.#jobs.delete(key)
    return this.#jobs.size > 0
  }

  /** Starts tracking work. Returns a function that stops tracking. */
  intercept(): () => void {
    this.#hook.enable()
    const undo = [
      // A zlib stream has one async resource for all of its chunks.
      wrap(zlibPrototype(), '_transform', (stream: Gzip, [chunk, encoding, done], call) => {
        this.#jobs.set(stream, { name: ZLIB, isFinite: true, isOver: () => isAtRest(stream) })
        const finish = (...result: unknown[]): void => {
          this.#ended(stream)
          Reflect.apply(done as () => void, stream, result)
        }
        return call(chunk, encoding, finish)
      }),
      wrap(MessagePort.prototype, 'postMessage', (port: MessagePort, args, call) => {
        if (this.#isOnNode() && !this.#awaitsVitest()) {
          // An idle worker pool or module loader unrefs its port.
          const isOver = (): boolean => !(port as unknown as NodeJS.Timeout).hasRef()
          if (silentPorts.has(port)) this.unawaited = WORKER
          else this.#add(port, { name: WORKER, isFinite: false, isOver })
        }
        return call(...args)
      }),
      wrap(process, 'send', (_, args, call) => {
        if (this.#isOnNode()) this.#awaitsVitest()
        return call(...args)
      }),
      ...['compile', 'instantiate'].map((key) =>
        this.#awaitResults(Reflect.get(globalThis, 'WebAssembly') as object, key, 'WebAssembly'),
      ),
      ...Object.keys(SUBTLE).map((key) => this.#awaitResults(SUBTLE, key, 'Web Crypto')),
    ]
    return () => {
      this.#hook.disable()
      this.#jobs.clear()
      for (const each of undo) each()
    }
  }

  /** Tracks each promise returned by `owner[key]` as a job. */
  #awaitResults(owner: object, key: string, name: string): () => void {
    return wrap(owner, key, (_, args, call) => {
      const result = call(...args)
      const end = (): void => this.#ended(end)
      this.#add(end, { name, isFinite: true })
      Promise.resolve(result).then(end, end)
      return result
    })
  }

  /** Waits in real time for all jobs, and for those that their callbacks start. */
  async finish(): Promise<void> {
    const startedAt = elapsed()
    let quietPolls = 0
    while (this.hasPending) {
      const hasEnded = await isDoneWithin(
        new Promise<void>((resolve) => (this.#wake = resolve)),
        POLL_MS,
      )
      await settled()
      // Time out file requests only when no other job could be occupying the thread pool.
      const isQuiet =
        !hasEnded && [...this.#jobs.values()].every(({ name }) => name === 'FSREQCALLBACK')
      quietPolls = isQuiet ? quietPolls + 1 : 0
      if (quietPolls > FILE_POLLS_MAX) return this.#dropFileRequests()
      const now = elapsed()
      for (const [key, job] of this.#jobs) {
        if (now - startedAt > WAIT_MS_MAX) this.#giveUp(key, job, WAIT_MS_MAX)
        else if (!job.isFinite && now - (job.waitedFrom ??= now) > this.#waitMs)
          this.#giveUp(key, job, this.#waitMs)
      }
    }
  }

  #created(type: string, resource: object): void {
    if (REQUESTS.has(type)) this.#add(resource, { name: type, isFinite: true })
    else if (type === 'ZLIB') {
      // In Node.js 26, functions such as `gzip` bypass `_transform`. Their first callback need not be their last.
      const isOver = (): boolean => !isCompressing(resource)
      this.#add(isOver, { name: ZLIB, isFinite: true, isOver })
    } else if (!(type in asyncWrapProviders)) {
      if (SCHEDULING.has(type) || resource instanceof AsyncResource) return
      // The callback of an addon has lost the context of its node.
      if (!this.#isOnNode() && !this.#addons.has(executionAsyncResource())) return
      this.#addons.add(resource)
      this.#add(resource, { name: `the native addon ${type}`, isFinite: false })
    } else if (CRYPTO_JOB.test(type)) {
      if (isCallbackCall()) this.#add(resource, { name: type, isFinite: true })
    } else if (UNAWAITED.has(type) && this.#isOnNode()) this.unawaited = UNAWAITED.get(type)
  }

  /**
   * Abandons pending `node:fs` requests. A call that throws for an invalid argument can leave one that never completes.
   */
  #dropFileRequests(): void {
    this.#jobs.clear()
    this.unawaited = 'a slow call of node:fs'
  }

  /**
   * Returns whether the caller is Vitest, which loads modules by messaging its main process, and tracks such imports.
   */
  #awaitsVitest(): boolean {
    const { stack = '' } = new Error()
    if (!/[\\/]node_modules[\\/]vitest[\\/]/.test(stack)) return false
    if (this.#jobs.has(this) || /[\\/]console\b/.test(stack)) return true
    this.#add(this, { name: 'import()', isFinite: true })
    const end = (): void => this.#ended(this)
    void import('vitest').then(({ vi }) => vi.dynamicImportSettled()).then(end, end)
    return true
  }

  #add(key: object, job: Job): void {
    if (!this.#ignored.has(job.name)) this.#jobs.set(key, job)
  }

  #ended(key: object): void {
    if (this.#jobs.delete(key)) this.#wake?.()
  }

  #giveUp(key: object, { name }: Job, limitMs: number): void {
    this.#jobs.delete(key)
    if (name === WORKER) silentPorts.add(key)
    if (this.#ignored.has(name)) return
    this.#ignored.add(name)
    this.unawaited = name
    process.emitWarning(
      `${name} did not finish within ${limitMs} ms of real time, so virtual time no longer waits for it; stub it, or pass { real: true } to testApp`,
      { code: 'TROUPE_WORK_NOT_AWAITED' },
    )
  }
}

/** Finds the prototype that implements `_transform` for zlib and Brotli streams. */
function zlibPrototype(): object {
  let prototype: object = Gzip.prototype
  while (!Object.hasOwn(prototype, '_transform')) prototype = Object.getPrototypeOf(prototype)
  return prototype
}

/** True if a zlib stream has ended, or waits for its reader. */
function isAtRest(stream: Gzip): boolean {
  return stream.destroyed || stream.readableLength >= stream.readableHighWaterMark
}

/** Detects a busy zlib handle, which holds its input until the last callback. */
function isCompressing(handle: { buffer?: unknown }): boolean {
  const owner = Object.getOwnPropertySymbols(handle).find(
    (key) => key.description === 'owner_symbol',
  )
  return (
    Boolean(handle.buffer) && owner !== undefined && !isAtRest(Reflect.get(handle, owner) as Gzip)
  )
}

/** Routes calls of `owner[key]` through `onCall`. Returns an undo function. */
function wrap<Self>(
  owner: object,
  key: string,
  onCall: (self: Self, args: unknown[], call: (...args: unknown[]) => unknown) => unknown,
): () => void {
  const real: unknown = Reflect.get(owner, key)
  if (typeof real !== 'function' || wrappers.has(real)) return () => {}
  function wrapper(this: Self, ...args: unknown[]): unknown {
    return onCall(this, args, (...passed) => Reflect.apply(real as () => unknown, this, passed))
  }
  wrappers.add(wrapper)
  Reflect.set(owner, key, wrapper)
  return () => void Reflect.set(owner, key, real)
}

/** The installed wrappers, so that no method is wrapped twice. */
const wrappers = new WeakSet<object>()

/** Ports that have left a message without a reply. Later tests and seeds do not wait for them again. */
const silentPorts = new WeakSet<object>()

const ZLIB = 'node:zlib'
const WORKER = 'a worker thread'
const SUBTLE: object = Object.getPrototypeOf(subtle)
/** Resource types that call back exactly once. */
const REQUESTS = new Set([
  'FSREQCALLBACK',
  'FSREQPROMISE',
  'FILEHANDLECLOSEREQ',
  'GETADDRINFOREQWRAP',
  'GETNAMEINFOREQWRAP',
  'QUERYWRAP',
])
const CRYPTO_JOB = /(?<!HTTPCLIENT)REQUEST$/
const SCHEDULING = new Set(['Timeout', 'Immediate', 'TickObject', 'Microtask'])
const UNAWAITED = new Map([
  ['PROCESSWRAP', 'a child process'],
  ['WORKER', WORKER],
  ['UDPSENDWRAP', 'a UDP socket'],
  ['UDPWRAP', 'a UDP socket'],
  ['TCPCONNECTWRAP', 'a network connection'],
  ['PIPECONNECTWRAP', 'a network connection'],
])
const POLL_MS = 2
/** The wait limit for file requests, in polls so that a blocked event loop cannot exhaust it. */
const FILE_POLLS_MAX = 750
const WAIT_MS_MAX = 30_000
