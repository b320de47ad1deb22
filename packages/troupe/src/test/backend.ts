import { TroupeError } from '../errors.ts'
import type { RunningNode } from '../node/running-node.ts'
import type { TestRecord } from './test-record.ts'
import type { TestStore } from './test-store.ts'

/** A test cluster, on virtual or on real time. */
export interface Backend {
  readonly machines: readonly Machine[]
  readonly store: TestStore
  readonly record: TestRecord
  /** The wall clock. */
  now(): number
  sleep(ms: number): Promise<void>
  /** Like `sleep`, but fast for long durations. */
  skip(ms: number): Promise<void>
  /** Lets up to `ms` pass, and may end once `isDone`. Nothing waits for the first `idleMs`, so they may be skipped. */
  wait(ms: number, idleMs: number, isDone: () => boolean): Promise<void>
  /** How long `settled` waits for work that makes no progress. */
  readonly stallMsMax: number
  /** Advice for a timeout, if virtual time may have run ahead of real I/O. */
  timeoutHint(): string | undefined
  run<T>(promise: Promise<T>): Promise<T>
  partition(groups: readonly (readonly string[])[]): void
  heal(): void
  stop(): Promise<void>
}

/** The place of one node across its restarts. */
export interface Machine {
  readonly name: string
  /** Undefined while it is down or starting. */
  readonly node: RunningNode | undefined
  /** Rejects when the node goes down first. */
  whileRunning<T>(promise: Promise<T>): Promise<T>
  start(): Promise<void>
  crash(): void
  leave(): Promise<void>
}

export function nodeStopped({ name }: Machine): TroupeError {
  return new TroupeError('NODE_STOPPED', `node ${name} is down; restart it, or use another node`)
}
