import { type ChildProcess, fork } from 'node:child_process'
import { extname } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import type { Failure } from '../record/failure.ts'
import { toError } from '../record/to-error.ts'
import { TroupeError } from '../errors.ts'
import type { Query } from '../client/node-reports.ts'
import type { Collected } from '../entity/timeline/message-recorder.ts'
import type { ActorMessage } from '../node/actor-tools.ts'
import type { RunningNode } from '../node/running-node.ts'
import type { Launched } from '../node/start.ts'
import { withoutInspectFlags } from './inspect-flags.ts'
import type { Grant } from './shared-clock.ts'
import type { TimelineReport } from './timeline-reporter.ts'

export interface NodeApi extends Pick<RunningNode, 'ids' | 'page' | 'inspect' | 'repair'> {
  readonly call: RunningNode['callEncoded']
  load(file: string, source: string): Promise<void>
  /** Resolves with the node's HTTP port once it serves calls. */
  start(config: NodeConfig): Promise<number>
  metrics(): Promise<string>
  /** Returns the actor messages and replicated writes recorded for the timeline since the previous `collect`. */
  collect(): Collected | undefined
  answer(query: Query): unknown
  cutStore(isCut: boolean): void
  cut(ports: readonly number[] | 'all'): void
  /**
   * Sets the injected network delays: `ownMs` for this node, and `msByPort` for each node by cluster port. A link uses
   * the larger delay of its two nodes.
   */
  delay(ownMs: number, msByPort: ReadonlyMap<number | undefined, number>): void
  suspendEviction(isSuspended: boolean): void
  send(message: ActorMessage): Promise<string>
  /**
   * Opens the Node.js inspector and returns its port. After this call, `start` gives the node the cluster's shared
   * clock, which stops at breakpoints.
   */
  openInspector(port: number): number
  /**
   * Sets how far this node's clock may advance under a debugger. Returns true if all calls from this node have
   * finished.
   */
  grant(grant: Grant): boolean
  pause(): void
  /** Stops the node with its whole cluster. `running` has the addresses of the members whose processes still exist. */
  stop(running: readonly string[]): void
}

export interface NodeConfig extends Pick<Launched, 'isNewCluster' | 'isFounder' | 'heldSlots'> {
  readonly name: string
  /** The node's roles; undefined if the launcher assigns no roles. */
  readonly roles: readonly string[] | undefined
  readonly store: string
  readonly secret: string
  readonly httpPort: number
  readonly clusterPort: number
}

export interface ToNode {
  readonly id: number
  readonly name: keyof NodeApi
  readonly args: readonly unknown[]
}

export type FromNode =
  | TimelineReport
  | { readonly type: 'Listening'; readonly port: number }
  | { readonly type: 'Registered'; readonly slot: string }
  | {
      readonly type: 'Reply'
      readonly id: number
      readonly value?: unknown
      readonly failure?: Failure
    }

export class Child {
  /** Resolves with the exit code, signal or spawn error. */
  readonly exited: Promise<string>
  /** Resolves when the cluster port is open, or the process has ended. */
  readonly listening: Promise<unknown>
  /** Resolves when the node is in the store's roster, or the process has ended. */
  readonly registered: Promise<unknown>
  clusterPort: number | undefined
  /** The node slot that it has in the store, once it is registered. */
  nodeSlot: string | undefined
  onTimeline: ((report: TimelineReport) => void) | undefined
  readonly #process: ChildProcess
  readonly #requests = new Map<number, (error: Error | undefined, value?: unknown) => void>()
  readonly #now: () => number
  #nextId = 0

  constructor(env: NodeJS.ProcessEnv, now: () => number, onLine: (line: string) => void) {
    this.#now = now
    const options = env['NODE_OPTIONS']
    const child = (this.#process = fork(
      new URL(`node-process${extname(import.meta.url)}`, import.meta.url),
      {
        env: { ...env, NODE_OPTIONS: options && withoutInspectFlags(options) },
        execArgv: inheritedFlags(),
        serialization: 'advanced',
        stdio: ['pipe', 'pipe', 'pipe', 'ipc'],
      },
    ))
    for (const output of [child.stdout, child.stderr])
      createInterface(output as Readable).on('line', onLine)
    child.stdin?.on('error', () => {})
    this.exited = new Promise((resolve) => {
      child.on('exit', (code, signal) => resolve(signal ?? `exit code ${code}`))
      child.on('error', (error) => resolve(error.message))
    })
    const registered = Promise.withResolvers<string>()
    this.registered = Promise.race([registered.promise, this.exited])
    this.listening = new Promise((resolve) => {
      child.on('message', (message: FromNode) => {
        if (message.type === 'Listening') resolve((this.clusterPort = message.port))
        else if (message.type === 'Registered') registered.resolve((this.nodeSlot = message.slot))
        else if (message.type === 'Timeline') this.onTimeline?.(message)
        else
          this.#requests.get(message.id)?.(
            message.failure && toError(message.failure),
            message.value,
          )
      })
      void this.exited.then(resolve)
    })
    void this.exited.then((how) => this.abandon(`exited (${how})`))
  }

  /** The node's address in the cluster, once it is listening. */
  get address(): string {
    return `127.0.0.1:${this.clusterPort}`
  }

  get isRunning(): boolean {
    return this.#process.connected
  }

  get pid(): number | undefined {
    return this.#process.pid
  }

  /** Calls the node over IPC. Rejects with NODE_STOPPED on exit or timeout. */
  request<Name extends keyof NodeApi>(
    timeoutMs: number,
    name: Name,
    ...args: Parameters<NodeApi[Name]>
  ): Promise<Awaited<ReturnType<NodeApi[Name]>>> {
    const id = this.#nextId++
    return new Promise((resolve, reject) => {
      const settle = (error: Error | undefined, value?: unknown): void => {
        clearTimeout(timer)
        this.#requests.delete(id)
        if (error === undefined) resolve(value as never)
        else reject(error)
      }
      const deadline = this.#now() + timeoutMs
      const expire = (): void => {
        const leftMs = deadline - this.#now()
        if (leftMs > 0) timer = setTimeout(expire, Math.max(leftMs, 20))
        else settle(stopped(`did not finish "${name}" within ${timeoutMs} ms`))
      }
      let timer = setTimeout(expire, timeoutMs)
      this.#requests.set(id, settle)
      this.#process.send(
        { id, name, args } satisfies ToNode,
        (error) => error && settle(stopped('has ended')),
      )
    })
  }

  /** Sends a request and ignores its outcome, including a timeout or the end of the process. */
  tell<Name extends keyof NodeApi>(name: Name, ...args: Parameters<NodeApi[Name]>): void {
    this.request(5_000, name, ...args).catch(() => {})
  }

  /** Rejects the open requests, so that callers retry on another node. */
  abandon(reason: string): void {
    for (const settle of this.#requests.values()) settle(stopped(reason))
  }

  resume(): void {
    this.#process.stdin?.write('.')
  }

  async kill(): Promise<void> {
    this.#process.kill('SIGKILL')
    await this.exited
  }
}

function stopped(reason: string): TroupeError {
  return new TroupeError('NODE_STOPPED', `the node process ${reason}`)
}

/**
 * Returns the Node.js flags that a node inherits: loaders, conditions and limits, but not `--eval`, `--test` or
 * `--inspect`.
 */
function inheritedFlags(): string[] {
  const isKept = (flag = ''): boolean =>
    /^(-r$|-C$|--(import|require|conditions|enable-source-maps|max-|cpu-prof))/.test(flag)
  return process.execArgv.filter((flag, i, all) => isKept(flag.startsWith('-') ? flag : all[i - 1]))
}
