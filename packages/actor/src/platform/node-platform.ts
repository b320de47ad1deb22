import { randomFillSync } from 'node:crypto'
import { checkNotUndefined } from '../base/unknown-name.ts'
import { NodeDisk } from './node-disk.ts'
import { type HostTimer, TimerWheel } from './timer-wheel.ts'
import type { Clock, Executor, Platform } from './platform.ts'
import { Xoshiro128 } from './random.ts'
import { runOutsideAsyncContext } from './async-context.ts'

/** Options for `nodePlatform`. */
export interface NodePlatformOptions {
  /** The folder for the system's files. Default: `./troupe-data`; made when something is first written. */
  readonly folder?: string
}

/** Creates the production platform, which uses this process's real clock, timers, random numbers and disk. */
export function nodePlatform(options: NodePlatformOptions = {}): Platform {
  checkNotUndefined(options, 'folder')
  return {
    clock: nodeClock,
    timers: new TimerWheel(nodeClock, hostTimer),
    random: new Xoshiro128(new Uint32Array(cryptoBytes(16).buffer), cryptoBytes),
    executor: new NodeExecutor(),
    disk: new NodeDisk(options.folder ?? 'troupe-data'),
  }
}

const nodeClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
}

// Look up the globals on each call, so that a test's fake timers take effect.
const hostTimer: HostTimer = (delayMs, fire) => {
  const timer = runOutsideAsyncContext(() => globalThis.setTimeout(fire, delayMs))
  return () => globalThis.clearTimeout(timer)
}

const resolved = Promise.resolve()

/** Runs the dispatcher outside any request's async context, because one run serves many requests. */
class NodeExecutor implements Executor {
  /**
   * Keeps one `Immediate` alive. Otherwise each major garbage collection would discard its hidden class, and deoptimize
   * the dispatcher.
   */
  readonly retainedImmediate: unknown = globalThis.setImmediate(() => {})

  soon(turn: () => void): void {
    void runOutsideAsyncContext(() => resolved.then(turn))
  }

  soonFor(turn: () => unknown): Promise<unknown> {
    return runOutsideAsyncContext(() => resolved.then(turn))
  }

  afterIo(turn: () => void): void {
    runOutsideAsyncContext(() => globalThis.setImmediate(turn))
  }
}

function cryptoBytes(count: number): Uint8Array<ArrayBuffer> {
  return randomFillSync(new Uint8Array(count))
}
