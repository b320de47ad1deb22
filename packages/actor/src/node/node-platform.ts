import { randomFillSync } from 'node:crypto'
import { NodeDisk } from './node-disk.ts'
import { type HostTimer, TimerWheel } from '../timers/timer-wheel.ts'
import type { Clock, Executor, Platform } from '../platform.ts'
import { Xoshiro128 } from './random.ts'
import { detached } from './detached.ts'

/** What can be chosen of the real world. */
export interface NodePlatformOptions {
  /** The folder for the system's files. Default: `./troupe-data`; made when something is first written. */
  readonly folder?: string
}

/** The real world: this process on this machine. The only place that touches the globals of time and chance. */
export function nodePlatform(options: NodePlatformOptions = {}): Platform {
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

// Looked up at call time, so that a test which replaces the host's timers replaces ours.
const hostTimer: HostTimer = (delayMs, fire) => {
  const timer = detached(() => globalThis.setTimeout(fire, delayMs))
  return () => globalThis.clearTimeout(timer)
}

const resolved = Promise.resolve()

/** One turn serves many requests, so it runs in the async context of none of them. */
class NodeExecutor implements Executor {
  /**
   * Only to be kept. V8 forgets the layout of objects of which none is alive at a major collection,
   * and with that of Immediates it would throw away the code of the dispatcher each time.
   */
  readonly specimen: unknown = globalThis.setImmediate(() => {})

  soon(turn: () => void): void {
    void detached(() => resolved.then(turn))
  }

  soonFor(turn: () => unknown): Promise<unknown> {
    return detached(() => resolved.then(turn))
  }

  afterIo(turn: () => void): void {
    detached(() => globalThis.setImmediate(turn))
  }
}

function cryptoBytes(count: number): Uint8Array<ArrayBuffer> {
  return randomFillSync(new Uint8Array(count))
}
