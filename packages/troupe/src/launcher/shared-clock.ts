/**
 * Under a debugger, the nodes of a local cluster share one clock. The launcher sends each node a `Grant`, which limits
 * how far that clock may advance. The launcher raises the limit only while every node responds. So a breakpoint stops
 * time on all nodes, and no timeout, lease or failure detector sees a pause. Pure.
 */
export interface Grant {
  /** How far the shared clock is behind the host's monotonic time. */
  readonly stoppedMs: number
  /** The shared clock stops at this time, until the next grant. */
  readonly untilMs: number
  /** How far the nodes' wall clock has jumped forward to make up for `stoppedMs`. */
  readonly caughtUpMs: number
}

export function firstGrant(hostMs: number): Grant {
  return { stoppedMs: 0, untilMs: hostMs, caughtUpMs: 0 }
}

export function timeOf({ stoppedMs, untilMs }: Grant, hostMs: number): number {
  return Math.min(hostMs - stoppedMs, untilMs)
}

/** A node's latest reply to a clock `Grant`. `at` is on the shared clock. */
export interface Heartbeat {
  readonly at: number
  readonly isIdle: boolean
}

/**
 * After a breakpoint, the nodes' wall clock is behind real time. It catches up only while no call is running, because
 * the jump could make call deadlines expire.
 */
export function nextGrant(last: Grant, hostMs: number, nodes: readonly Heartbeat[]): Grant {
  const now = timeOf(last, hostMs)
  const stoppedMs = hostMs - now
  const untilMs = Math.max(last.untilMs, Math.min(now, ...nodes.map(({ at }) => at)) + SLICE_MS)
  const mayJump = now < last.untilMs && nodes.every(({ isIdle }) => isIdle)
  return { stoppedMs, untilMs, caughtUpMs: mayJump ? stoppedMs : last.caughtUpMs }
}

/** How far each `Grant` lets the shared clock run. The clock stops within this time after a breakpoint is hit. */
export const SLICE_MS = 100
