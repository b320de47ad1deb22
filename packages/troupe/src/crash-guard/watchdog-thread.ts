import type * as Esbuild from 'esbuild'
import type * as Fs from 'node:fs'
import type * as Url from 'node:url'
import type { MessagePort } from 'node:worker_threads'
import type { CELL } from './attribution.ts'
import type { blockDetector, Sample } from './block-detector.ts'
import type * as Recorder from './culprit-recorder.ts'

export interface WatchdogData {
  readonly port: MessagePort
  readonly cells: Int32Array
  readonly cell: typeof CELL
  readonly label: Uint8Array
  /** The URL of a module in this folder, for resolving imports in the watchdog thread. */
  readonly base: string
  /** The guarded thread's status file, on Linux. */
  readonly statFile: string | undefined
  readonly phrase: string
}

export interface GuardedNode {
  readonly name: string
  readonly uid: string
  /** A PostgreSQL URL or an absolute folder. */
  readonly store: string
}

export type Cause = 'Blocked' | 'Threw' | 'Exited'

export interface Incident {
  readonly node: number
  readonly label: string
  readonly cause: Cause
  readonly reason: string
}

export type ToWatchdog =
  | { readonly type: 'Add'; readonly node: number; readonly settings: GuardedNode }
  | { readonly type: 'Remove'; readonly node: number }
  | { readonly type: 'Record'; readonly incident: Incident }
  | { readonly type: 'Stop' }

export type FromWatchdog =
  | { readonly type: 'Blocked'; readonly incident: Incident }
  /** An incident's write has finished. The write may have been applied even if `failure` is set. */
  | {
      readonly type: 'Written'
      readonly incident: Incident
      readonly at: number
      readonly failure: string | undefined
    }

/**
 * Runs the watchdog thread. The worker evaluates this function's source text, which works even when Troupe runs from
 * TypeScript. The function must therefore not reference this module.
 */
export function watch(
  { port, cells, cell, label, base, statFile, phrase }: WatchdogData,
  require: NodeJS.Require,
  importModule: (url: string) => Promise<unknown>,
  createDetector: typeof blockDetector,
): void {
  const INTERVAL_MS = 200
  const RETRY_MS = 250
  const WRITE_TIMEOUT_MS = 15_000
  const fs = require('node:fs') as typeof Fs
  const nodes = new Map<number, GuardedNode>()
  const detect = createDetector(INTERVAL_MS)
  let recorder: Promise<typeof Recorder> | undefined
  let writing: Promise<unknown> = Promise.resolve()
  let lastAt = 0

  async function loadRecorder(): Promise<typeof Recorder> {
    if (!base.endsWith('.ts'))
      return (await importModule(new URL('culprit-recorder.js', base).href)) as typeof Recorder
    // Bundle the TypeScript source here, because a test runner does not compile TypeScript for the watchdog thread.
    const { outputFiles } = await (require('esbuild') as typeof Esbuild).build({
      entryPoints: [
        (require('node:url') as typeof Url).fileURLToPath(new URL('culprit-recorder.ts', base)),
      ],
      bundle: true,
      platform: 'node',
      conditions: ['@troupe/source'],
      logLevel: 'silent',
      write: false,
    })
    const { compileFunction } = require('node:vm') as typeof import('node:vm')
    const module = { exports: {} }
    compileFunction(outputFiles[0]?.text ?? '', ['module', 'require'])(module, require)
    return module.exports as typeof Recorder
  }

  function threadState(): Sample['thread'] {
    if (statFile === undefined) return undefined
    try {
      const stat = fs.readFileSync(statFile, 'latin1')
      const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
      const code = fields[0]?.toUpperCase()
      const state = code === 'R' ? 'Runnable' : code === 'T' ? 'Stopped' : 'Waiting'
      // Fields 11 and 12 hold user and system time, in hundredths of a second.
      return { state, cpuMs: 10 * (Number(fields[11]) + Number(fields[12])) }
    } catch {
      return undefined
    }
  }

  async function write(incident: Incident, { store, uid }: GuardedNode): Promise<void> {
    const at = (lastAt = Math.max(Date.now(), lastAt + 1))
    const deadline = performance.now() + WRITE_TIMEOUT_MS
    let failure: string | undefined
    do {
      if (failure !== undefined) await new Promise((resolve) => setTimeout(resolve, RETRY_MS))
      let timer: NodeJS.Timeout | undefined
      failure = await new Promise<void>((resolve, reject) => {
        const expire = (): void => reject(new Error('the store did not respond in time'))
        timer = setTimeout(expire, Math.max(deadline - performance.now(), RETRY_MS))
        const culprit = { node: uid, at, reason: incident.reason }
        recorder ??= loadRecorder()
        recorder.then(({ record }) => record(store, incident.label, culprit)).then(resolve, reject)
      }).then(() => undefined, String)
      clearTimeout(timer)
    } while (failure !== undefined && performance.now() < deadline)
    port.postMessage({ type: 'Written', incident, at, failure } satisfies FromWatchdog)
  }

  /** Queues an incident's write. Writes are serial, so an execution's latest incident wins. */
  function enqueue(incident: Incident): Promise<unknown> {
    const node = nodes.get(incident.node)
    return (writing = writing.then(() => node && write(incident, node)))
  }

  function sample(): void {
    const writes = Atomics.load(cells, cell.writes)
    const token = Atomics.load(cells, cell.token)
    const number = Atomics.load(cells, cell.node)
    const text = Buffer.from(label.buffer).toString('utf16le', 0, Atomics.load(cells, cell.length))
    const isIntact = Atomics.load(cells, cell.writes) === writes
    const verdict = detect({
      now: performance.now(),
      heartbeat: Atomics.load(cells, cell.heartbeat),
      token: isIntact ? token : 0,
      isDebugged: Atomics.load(cells, cell.debugged) === 1,
      thread: threadState(),
    })
    const node = nodes.get(number)
    if (verdict === undefined || node === undefined) return
    if (verdict === 'Slow') {
      ;(recorder ??= loadRecorder()).then(({ prepare }) => prepare(node.store)).catch(() => {})
    } else if (verdict === 'Blocked') {
      const reason = `blocked the event loop of node ${node.name} for at least 2 s`
      const incident: Incident = { node: number, label: text, cause: 'Blocked', reason }
      port.postMessage({ type: 'Blocked', incident } satisfies FromWatchdog)
      void enqueue(incident)
    } else {
      // Write directly to stderr: the logger and `console` both need the blocked thread.
      const [method, entity] = text.split('\0')
      const line = { level: 50, time: Date.now(), name: node.name, entity, method, msg: phrase }
      fs.write(2, `${JSON.stringify(line)}\n`, () => {})
    }
  }

  const sampling = setInterval(sample, INTERVAL_MS)
  port.on('message', (message: ToWatchdog) => {
    switch (message.type) {
      case 'Add':
        return void nodes.set(message.node, message.settings)
      case 'Remove':
        return void nodes.delete(message.node)
      case 'Record':
        return void enqueue(message.incident).then(() => {
          Atomics.add(cells, cell.done, 1)
          Atomics.notify(cells, cell.done)
        })
      case 'Stop':
        clearInterval(sampling)
        return void writing.then(() => port.close())
    }
  })
}
