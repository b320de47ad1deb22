import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads'
import type { ActorSystem } from 'troupe/actor'
import { portError } from '../../errors.ts'
import type { ScenarioOrigin } from '../../scenario-clock.ts'
import type { NodeServing } from '../node-serving.ts'
import type { AdHost, Click } from '../routes/ad-http.ts'
import { ServeCounters } from '../routes/serve-counters.ts'
import type { UsedBeacons } from '../routes/used-beacons.ts'
import type { ServeSettings } from '../serve-path.ts'
import { Control, type SharedMemory } from '../table/shared-memory.ts'
import { ThreadFeed } from './thread-feed.ts'

export interface ServeAddress {
  readonly host: string
  /** The port to listen on; 0 picks a free one. */
  readonly port: number
  readonly keepAliveMs: number
}

export interface ThreadOptions extends ServeAddress {
  readonly secret: string
  readonly origin: ScenarioOrigin
}

export interface ThreadData extends ThreadOptions {
  readonly settings: ServeSettings
  readonly memory: SharedMemory
  readonly ring: Int32Array
  readonly counters: Float64Array
  readonly usedBeacons: UsedBeacons
  readonly updates: MessagePort
  /** The main thread's monotonic time minus `hrtime`. */
  readonly clockOffsetMs: number
}

export type ToThread = 'Listen' | 'Drain' | 'Stop'

export type FromThread =
  | { readonly type: 'Listening'; readonly port: number }
  | { readonly type: 'Click'; readonly click: Click }
  | { readonly type: 'RequestFailed'; readonly logId: string; readonly error: unknown }

interface ThreadNode extends Pick<AdHost, 'usedBeacons' | 'click'> {
  readonly system: ActorSystem
  readonly serving: NodeServing
}

/**
 * Supervises the serving thread from the main thread: starts it, replaces it when it exits or hangs, and stops it with
 * the node.
 */
export class ServingThread {
  readonly counters: ServeCounters = new ServeCounters()
  restarts = 0
  /** The port on which the thread listens. A restarted thread takes the same one. */
  port: number
  readonly #node: ThreadNode
  readonly #options: ThreadOptions
  #stage: 'Starting' | 'Serving' | 'Stopping' = 'Starting'
  #running:
    | { readonly worker: Worker; readonly feed: ThreadFeed; readonly ended: Promise<unknown> }
    | undefined
  #restartAt = 0
  #lastStep = 0
  #silentSeconds = 0
  /**
   * Whether to start the thread without the modules that Node.js preloads, since a preloaded tracing agent may fail in
   * a worker. Becomes true after a failed start, unless the serving port caused the failure.
   */
  #skipsPreloads = false

  constructor(node: ThreadNode, options: ThreadOptions) {
    this.#node = node
    this.#options = options
    this.port = options.port
  }

  /** Starts the thread, and resolves when it listens. Rejects with PORT_UNUSABLE if the address is unusable. */
  async start(): Promise<void> {
    const shutdown = this.#node.system.coordinatedShutdown
    // This task need not wait: the phase lasts until the node's own port has drained.
    shutdown.addTask('service-unbind', 'drain the serving thread', () => {
      this.#node.serving.memory.control[Control.isReady] = 0
      this.#tell('Drain')
    })
    // The next shutdown phase gives back this node's unspent budget. Stop the thread first, so that all spend is
    // recorded.
    shutdown.addTask('service-requests-done', 'stop the serving thread', () => this.#stop())
    await this.#spawn().catch((error: unknown) => {
      if (!this.#skipsPreloads || this.#stage !== 'Starting') throw error
      return this.#spawn()
    })
    if (this.#stage === 'Starting') this.#stage = 'Serving'
  }

  /** Sends pending updates to the thread, or restarts it if it has exited. Call this every 50 ms. */
  tick(): void {
    this.#running?.feed.tick()
    const now = this.#node.system.platform.clock.monotonicMs()
    if (this.#running !== undefined || this.#stage !== 'Serving' || now < this.#restartAt) return
    this.#restartAt = now + RESTART_MS
    this.restarts++
    // A failed start is already logged, and a later tick retries.
    this.#spawn().catch(() => {})
  }

  /**
   * Terminates the thread if it hangs. Call this once a second. The method counts its own calls instead of measuring
   * elapsed time, so a pause of the whole process is not mistaken for a hang.
   */
  checkAlive(): void {
    const { step } = this.#node.serving.parts.ring
    this.#silentSeconds = step === this.#lastStep && this.#running ? this.#silentSeconds + 1 : 0
    this.#lastStep = step
    if (this.#silentSeconds !== HANG_SECONDS) return
    this.#node.system.log.error({ seconds: HANG_SECONDS }, 'the serving thread hangs; ending it')
    void this.#running?.worker.terminate()
  }

  #spawn(): Promise<void> {
    const { serving, system, usedBeacons } = this.#node
    const { port1, port2: updates } = new MessageChannel()
    const workerData: ThreadData = {
      ...this.#options,
      port: this.port,
      settings: serving.parts.settings,
      memory: serving.memory,
      ring: serving.parts.ring.memory,
      counters: this.counters.memory,
      usedBeacons,
      updates,
      clockOffsetMs: system.platform.clock.monotonicMs() - Number(process.hrtime.bigint()) / 1e6,
    }
    const worker = new Worker(new URL('../../../dist/serving/thread/worker.js', import.meta.url), {
      name: 'ad-serving',
      workerData,
      transferList: [updates],
      ...(this.#skipsPreloads && { execArgv: [], env: { ...process.env, NODE_OPTIONS: '' } }),
    })
    const feed = new ThreadFeed(serving, (update, transfer) => port1.postMessage(update, transfer))
    this.#running = { worker, feed, ended: new Promise((ended) => worker.once('exit', ended)) }
    this.#silentSeconds = 0
    this.#tell('Listen')
    return new Promise((resolve, reject) => {
      let err: (NodeJS.ErrnoException & { port?: number }) | undefined
      let hasListened = false
      worker.on('error', (error: Error) => (err = error))
      worker.on('message', (message: FromThread) => {
        this.#receive(message)
        hasListened ||= message.type === 'Listening'
        if (hasListened) resolve()
      })
      worker.on('exit', (exitCode) => {
        this.#running = undefined
        feed.end()
        port1.close()
        if (this.#stage === 'Serving')
          system.log.error({ err, exitCode }, 'the serving thread has ended; restarting it')
        const isListen = err?.syscall === 'listen'
        const isPort = isListen ? (err?.port ?? 0) === this.port : err?.syscall === 'getaddrinfo'
        if (!isPort && (isListen || !hasListened)) this.#skipPreloads(err)
        reject(isPort ? portError(this.port, '--serve-port', err) : (err ?? new Error(NOT_STARTED)))
      })
    })
  }

  #skipPreloads(err: Error | undefined): void {
    if (this.#skipsPreloads || this.#stage === 'Stopping') return
    this.#skipsPreloads = true
    this.#node.system.log.warn(
      { err },
      'the serving thread failed to start; starting it without preloaded files, so monitoring agents do not see its requests',
    )
  }

  #receive(message: FromThread): void {
    const { system, serving } = this.#node
    switch (message.type) {
      case 'Listening':
        this.port = message.port
        return system.log.info({ servePort: this.port }, 'the serving thread is listening')
      case 'Click':
        Atomics.sub(serving.memory.control, Control.openClicks, 1)
        return this.#node.click(message.click)
      case 'RequestFailed':
        return system.log.error(
          { logId: message.logId, err: message.error },
          'an ad request failed',
        )
      default:
        return message satisfies never
    }
  }

  async #stop(): Promise<void> {
    this.#stage = 'Stopping'
    if (this.#running === undefined) return
    const { worker, ended } = this.#running
    this.#tell('Stop')
    const cutOff = setTimeout(() => void worker.terminate(), STOP_MS)
    await ended
    clearTimeout(cutOff)
  }

  #tell(message: ToThread): void {
    this.#running?.worker.postMessage(message)
  }
}

const RESTART_MS = 1_000
const HANG_SECONDS = 10
/** How long stopping the thread waits for partly received requests. */
const STOP_MS = 1_000
const NOT_STARTED = 'the serving thread ended before it listened'
