/**
 * The time of a local cluster that is being debugged. The launcher grants it in short slices, and only while
 * every node's event loop turns. A breakpoint therefore stops the clock of all nodes, and no timeout, lease
 * or failure detector sees a pause. Pure.
 */
export interface Grant {
  /** How far the clock is behind the host's monotonic time. */
  readonly stoppedMs: number
  /** The clock stops at this reading. */
  readonly untilMs: number
  /** The part of `stoppedMs` that the wall clock has made up for. */
  readonly caughtUpMs: number
}

export function firstGrant(hostMs: number): Grant {
  return { stoppedMs: 0, untilMs: hostMs, caughtUpMs: 0 }
}

export function timeOf({ stoppedMs, untilMs }: Grant, hostMs: number): number {
  return Math.min(hostMs - stoppedMs, untilMs)
}

/** What a node has last replied, and when by the shared clock. */
export interface Heartbeat {
  readonly at: number
  readonly isIdle: boolean
}

/** Calls have deadlines on the wall clock, so that clock jumps to the real time only while no call is open. */
export function nextGrant(last: Grant, hostMs: number, nodes: readonly Heartbeat[]): Grant {
  const now = timeOf(last, hostMs)
  const stoppedMs = hostMs - now
  const untilMs = Math.max(last.untilMs, Math.min(now, ...nodes.map(({ at }) => at)) + SLICE_MS)
  const mayJump = now < last.untilMs && nodes.every(({ isIdle }) => isIdle)
  return { stoppedMs, untilMs, caughtUpMs: mayJump ? stoppedMs : last.caughtUpMs }
}

/** The most that a breakpoint costs. */
export const SLICE_MS = 100
