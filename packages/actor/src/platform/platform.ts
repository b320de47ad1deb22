/**
 * An actor system's access to time, randomness, scheduling, files and links between nodes.
 *
 * Production uses `nodePlatform()`, tests use manual time, and a simulation gives each node its own platform. Actor
 * code runs unchanged on all of them. Database stores and HTTP servers open their own sockets and files, outside the
 * platform.
 */
export interface Platform {
  /** Provides monotonic and wall-clock time. */
  readonly clock: Clock
  /** Schedules delayed callbacks. */
  readonly timers: TimerService
  /** Provides random numbers and ids. */
  readonly random: Random
  /** Schedules the dispatcher, which runs the actors. */
  readonly executor: Executor
  /** Files that survive crashes. */
  readonly disk: Disk
  /** Links to other nodes. If absent, the cluster uses WebSockets. */
  readonly network?: Network
}

/** A monotonic clock for durations, and a wall clock for timestamps. */
export interface Clock {
  /** Returns milliseconds since a fixed moment, without jumps or going backwards. Use it for all durations. */
  monotonicMs(): number
  /**
   * Returns milliseconds since 1970, which may jump either way. Use it for timestamps that people or other nodes read.
   */
  wallMs(): number
  /** Simulated clocks only: the idle time skipped so far, during which no node sent heartbeats. */
  readonly skippedMs?: number
}

/** The monotonic time for failure and pause detection: it excludes idle time that a test has skipped. */
export function livenessMs(clock: Clock): number {
  return clock.monotonicMs() - (clock.skippedMs ?? 0)
}

/**
 * A timer that is also its own list node in the `TimerService`, so starting it allocates nothing. Create it with
 * `previous` and `next` null and `slot` -1, and leave those fields to the service.
 */
export interface TimerTask {
  /** The deadline in the timer service's own time base. Set by the service. */
  deadlineMs: number
  /** The previous task in the timer service's list. */
  previous: TimerTask | null
  /** The next task in the timer service's list. */
  next: TimerTask | null
  /** Where the service keeps the task; -1 while it is not running. */
  slot: number
  /**
   * Marks a polling timer that `TestCluster.fastForward` may skip. `'Postpone'`: skipped time does not
   * count toward its delay. `'FireOnce'`: if overdue, it fires at the end of the skipped time.
   * `'Forbid'` marks the timeout of work in progress instead: no time is skipped while it runs.
   */
  readonly whenSkipped?: 'Postpone' | 'FireOnce' | 'Forbid' | undefined
  /** Called by the timer service, once per start. `lateMs` is the time since the deadline, if known. */
  fire(lateMs?: number): void
}

/** Creates a timer that is not running yet. Start it with `TimerService.start`. */
export function timerTask(fire: () => void, whenSkipped?: TimerTask['whenSkipped']): TimerTask {
  return { deadlineMs: 0, previous: null, next: null, slot: -1, fire, whenSkipped }
}

/** Runs a system's timers. The default implementation is a timing wheel, so a million timers are cheap. */
export interface TimerService {
  /** Fires `task` once, after at least `delayMs`. A running task is rescheduled. */
  start(task: TimerTask, delayMs: number): void
  /** Cancels `task`. Does nothing if it is not running. */
  cancel(task: TimerTask): void
  /** Returns all running tasks, unordered. It scans every slot, so it is meant for system termination. */
  running(): readonly TimerTask[]
}

/** A source of randomness: unpredictable in production, repeatable in a simulation. */
export interface Random {
  /** Returns a number in [0, 1). */
  next(): number
  /** Returns an integer in [0, bound). */
  below(bound: number): number
  /** Returns random bytes. On a real platform, they are suitable for keys and nonces. */
  bytes(count: number): Uint8Array
  /** Returns a unique id of 21 URL-safe characters (126 bits). */
  id(): string
  /**
   * Creates an independent generator for one purpose. In a simulation, its values depend only on the seed, the purpose
   * and the number of earlier draws for that purpose. Removing one fault from a failing run therefore leaves the other
   * draws unchanged.
   */
  fork(purpose: string): Random
}

/** Schedules the dispatcher's runs on the host's event loop. */
export interface Executor {
  /** Runs `turn` as soon as the current synchronous code has finished. */
  soon(turn: () => void): void
  /**
   * Runs `turn` like `soon`, and returns a promise of its result. If present, an ask to an idle system reuses that
   * promise instead of allocating one.
   */
  soonFor?(turn: () => unknown): Promise<unknown>
  /** Runs `turn` after the host has processed I/O and timers. */
  afterIo(turn: () => void): void
  /**
   * Picks which of the `waiting` actors (2 or more) runs next, so that simulations can vary the interleaving. Index 0,
   * the default, is the longest waiting.
   */
  choose?(waiting: number): number
}

/** Stores small files under relative paths separated by `/`. Completed writes survive a process or machine crash. */
export interface Disk {
  /** Returns the file's content, or undefined if it does not exist. */
  read(file: string): Promise<Uint8Array | undefined>
  /** Replaces the content atomically: a crash leaves either the old or the new content. */
  replace(file: string, content: Uint8Array): Promise<void>
  /** Appends to the file. A crash may leave part of an unfinished append. */
  append(file: string, content: Uint8Array): Promise<void>
  /** Removes the file; no error when there is none. */
  remove(file: string): Promise<void>
  /** Length of a file in bytes, 0 if it is missing. Lets a durable queue detect a second writer. */
  size?(file: string): Promise<number>
}

/** Links that carry frames of bytes between nodes. Both ends see whole frames, in order, or a closed link. */
export interface Network {
  /** Accepts links at `host:port` (port 0: any free one) until closed. Rejects when it cannot. */
  listen(host: string, port: number, onLink: (link: Link) => void): Promise<Listener>
  /** Opens a link. It reports `onOpen` or `onClose`; frames sent before `onOpen` are an error. */
  connect(host: string, port: number, handlers: LinkHandlers): Link
  /**
   * Whether links stay within the process, so that their frames need no authentication.
   *
   * @internal
   */
  readonly isPrivate?: boolean
  /**
   * The longest delay that `troupe node slow` has put on any link of a local cluster, in milliseconds.
   *
   * @internal
   */
  readonly injectedDelayMs?: number
}

/** Accepts links until it is closed. */
export interface Listener {
  /** The listening host. */
  readonly host: string
  /** The listening port, which the host chooses if 0 was requested. */
  readonly port: number
  /** Stops accepting links. Existing links stay open. */
  close(): Promise<void>
}

/** The callbacks of one end of a link. */
export interface LinkHandlers {
  /** Called when the link is ready to send frames. */
  onOpen(): void
  /** Called for each received frame. `frame` is valid only during the call; copy it to keep it. */
  onFrame(frame: Uint8Array): void
  /** Called when the send buffer has room again. */
  onDrain(): void
  /** Called exactly once, also for a link that never opened. */
  onClose(reason: string): void
}

/** One end of a connection between two nodes. */
export interface Link {
  /** Sets the handlers of an accepted link. Outgoing links get theirs from `connect`. */
  attach(handlers: LinkHandlers): void
  /** Sends a frame, whose bytes must not change afterwards. A closed link drops it. */
  send(frame: Uint8Array): void
  /** The bytes passed to `send` and not yet written to the host, which measure backpressure. */
  readonly bufferedBytes: number
  /** The peer's network address, for logs only. It does not identify the node. */
  readonly remote: string
  /** Ends the link at both ends; frames still waiting may be lost. */
  close(code: number, reason: string): void
}
