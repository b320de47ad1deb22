import { runOutsideAsyncContext } from '@troupe/actor/spi'
import { readlinkSync } from 'node:fs'
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads'
import { Attribution, CELL, type Owner } from './attribution.ts'
import { blockDetector } from './block-detector.ts'
import {
  type Cause,
  type FromWatchdog,
  type GuardedNode,
  type Incident,
  type ToWatchdog,
  watch,
  type WatchdogData,
} from './watchdog-thread.ts'

export interface Watched {
  readonly settings: GuardedNode
  /** Reports an incident. Returns whether to record it; a blocked event loop is always recorded. */
  noticed(incident: Incident): boolean
  written(incident: Incident, at: number, failure: string | undefined): void
  heartbeat(): void
  /** Called on each heartbeat while an open inspector disables block detection, unless `expectDebugger` was called. */
  inspected(): void
  failed(error: unknown): void
}

export const BLOCKED = 'method or reminder blocked the event loop; move its work to a worker thread'

let shared: Watchdog | undefined
let isDebuggerExpected = false

/** Suppresses the crash guard's open-inspector warning. Call it when the user requested a debugger. */
export function expectDebugger(): void {
  isDebuggerExpected = true
}

/** The monitoring thread and process listeners that a process's nodes share, until the last node stops. */
export class Watchdog {
  readonly attribution: Attribution = new Attribution(() => performance.now())
  readonly #nodes = new Map<number, Watched>()
  readonly #port: MessagePort
  readonly #heartbeat: NodeJS.Timeout
  #lastNode = 0
  /**
   * The number of `Record` messages sent to the watchdog thread. `CELL.done` counts those that the thread has finished.
   */
  #requested = 0
  #isRunning = true

  static get(): Watchdog {
    return (shared ??= runOutsideAsyncContext(() => new Watchdog()))
  }

  private constructor() {
    const { port1, port2: port } = new MessageChannel()
    const { cells, label } = this.attribution
    // Support bundlers: CommonJS output has no `import.meta`, and esbuild's `keepNames` inserts `__name` calls.
    const base = import.meta.url ?? __filename
    const source = `const __name = (value) => value
      const { workerData } = require('node:worker_threads')
      ;(${String(watch)})(workerData, require('node:module').createRequire(workerData.base),
        (url) => import(url), ${String(blockDetector)})`
    const statFile = threadStatFile()
    const data: WatchdogData = { port, cells, cell: CELL, label, base, statFile, phrase: BLOCKED }
    const env = { ...process.env, NODE_OPTIONS: '' }
    new Worker(source, { eval: true, execArgv: [], env, workerData: data, transferList: [port] })
      .on('error', (error) => {
        this.#isRunning = false
        for (const node of this.#nodes.values()) node.failed(error)
      })
      .unref()
    this.#port = port1.on('message', (message: FromWatchdog) => this.#receive(message))
    this.#port.unref()
    this.#heartbeat = setInterval(() => this.#beat(), HEARTBEAT_MS).unref()
    this.#showDebugger()
    process.on('uncaughtExceptionMonitor', this.#onException).on('exit', this.#onExit)
  }

  add(watched: Watched): number {
    const node = ++this.#lastNode
    this.#nodes.set(node, watched)
    this.#send({ type: 'Add', node, settings: watched.settings })
    return node
  }

  remove(node: number): void {
    this.#nodes.delete(node)
    this.#send({ type: 'Remove', node })
    if (this.#nodes.size > 0) return
    // Finish pending writes now, because the exit listener is about to be removed.
    this.#finishWrites()
    shared = undefined
    this.#send({ type: 'Stop' })
    clearInterval(this.#heartbeat)
    this.attribution.sweep(Infinity)
    process.off('uncaughtExceptionMonitor', this.#onException).off('exit', this.#onExit)
  }

  /** Records an uncaught exception without waiting for the store, since the app may handle it. */
  readonly #onException = (error: unknown, origin: string): void => {
    const [owner, what] =
      origin === 'unhandledRejection'
        ? [this.attribution.owner, 'left a promise rejection unhandled']
        : [this.attribution.thrower, 'threw an uncaught exception']
    this.#report(owner, 'Threw', (node) => `${what} on node ${node}: ${kindOf(error)}`)
  }

  readonly #onExit = (): void => {
    this.#report(
      this.attribution.owner,
      'Exited',
      (node) => `called process.exit() on node ${node}`,
    )
    // `#finishWrites` blocks the event loop. Mark no execution as running, so that the watchdog blames none.
    Atomics.store(this.attribution.cells, CELL.token, 0)
    this.#finishWrites()
  }

  #report(owner: Owner | undefined, cause: Cause, reasonOn: (node: string) => string): void {
    const watched = owner && this.#nodes.get(owner.node)
    if (owner === undefined || watched === undefined) return
    const { node, label } = owner
    const incident = { node, label, cause, reason: reasonOn(watched.settings.name) }
    try {
      if (!watched.noticed(incident)) return
    } catch {
      // An error of the application's logger must not change how the process ends.
    }
    this.#requested++
    this.#send({ type: 'Record', incident })
  }

  #finishWrites(): void {
    const { cells } = this.attribution
    const deadline = performance.now() + EXIT_TIMEOUT_MS
    while (this.#isRunning) {
      const done = Atomics.load(cells, CELL.done)
      if (done === this.#requested) break
      if (Atomics.wait(cells, CELL.done, done, deadline - performance.now()) === 'timed-out') break
    }
    for (let next; (next = receiveMessageOnPort(this.#port)) !== undefined;)
      this.#receive(next.message as FromWatchdog)
  }

  #receive(message: FromWatchdog): void {
    const node = this.#nodes.get(message.incident.node)
    if (message.type === 'Blocked') node?.noticed(message.incident)
    else node?.written(message.incident, message.at, message.failure)
  }

  #beat(): void {
    Atomics.add(this.attribution.cells, CELL.heartbeat, 1)
    this.#showDebugger()
    this.attribution.sweep(performance.now())
    for (const node of this.#nodes.values()) node.heartbeat()
  }

  /** Tells the watchdog whether the inspector is open, because a breakpoint looks like a blocked event loop. */
  #showDebugger(): void {
    const isOpen =
      process.features.inspector && process.getBuiltinModule('node:inspector').url() !== undefined
    Atomics.store(this.attribution.cells, CELL.debugged, isOpen ? 1 : 0)
    if (isOpen && !isDebuggerExpected) for (const node of this.#nodes.values()) node.inspected()
  }

  #send(message: ToWatchdog): void {
    this.#port.postMessage(message)
  }
}

function threadStatFile(): string | undefined {
  try {
    return `/proc/${readlinkSync('/proc/thread-self')}/stat`
  } catch {
    return undefined
  }
}

/** Returns an error's name and code, omitting its message, which may quote arguments. */
function kindOf(error: unknown): string {
  try {
    const { name, code } = error as NodeJS.ErrnoException
    const words = [name, code].filter((each) => /^[A-Z]\w{0,49}$/.test(each ?? ''))
    return words.join(' ') || 'not an Error'
  } catch {
    return 'not an Error'
  }
}

const HEARTBEAT_MS = 500
/** How long an exit waits for incidents to be stored. This limit is below the default failover time of roughly 5 s. */
const EXIT_TIMEOUT_MS = 4_000
