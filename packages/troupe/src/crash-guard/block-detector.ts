export interface Sample {
  /** The time on the monotonic clock. */
  readonly now: number
  /** A counter that advances while the event loop runs. */
  readonly heartbeat: number
  /** Identifies the running execution; 0 if the running code is not attributed to one. */
  readonly token: number
  readonly isDebugged: boolean
  /** The thread's OS state, if available. `Runnable` includes waiting for a CPU. */
  readonly thread?:
    | { readonly state: 'Runnable' | 'Waiting' | 'Stopped'; readonly cpuMs: number }
    | undefined
}

/**
 * The stages of a blocked event loop, each reported once. The watchdog thread preloads the store driver on `Slow`,
 * stores the incident on `Blocked`, and logs it on `Stuck`.
 */
export type Verdict = 'Slow' | 'Blocked' | 'Stuck'

/**
 * Creates a detector that decides, from a sample every `intervalMs`, whether one execution blocks the event loop. Pure.
 *
 * Each verdict has two thresholds. `blockedMs` is how long the event loop has been blocked; a process pause counts as
 * at most two intervals. `ownMs` is how long the execution has spent computing or in a blocking call, but not waiting
 * for a CPU. The `ownMs` threshold is low enough to detect an endless loop before the node is evicted, even if the
 * process gets only an eighth of a CPU.
 *
 * The watchdog evaluates this function's source text, so the function must not reference this module.
 */
export function blockDetector(intervalMs: number): (sample: Sample) => Verdict | undefined {
  const stages: readonly (readonly [verdict: Verdict, blockedMs: number, ownMs: number])[] = [
    ['Slow', 1_000, 200],
    ['Blocked', 2_000, 400],
    ['Stuck', 15_000, 400],
  ]
  let last: Sample | undefined
  let suspect = { token: 0, blockedMs: 0, ownMs: 0, stage: 0 }
  return (sample) => {
    const before = last ?? sample
    last = sample
    const { token, thread } = sample
    const hasTurned = sample.heartbeat !== before.heartbeat
    if (hasTurned || sample.isDebugged || (token !== 0 && token !== suspect.token)) {
      suspect = { token, blockedMs: 0, ownMs: 0, stage: 0 }
      return undefined
    }
    // Skip this sample, but keep `suspect`. An execution can block the event loop with many callbacks, between which
    // other code runs.
    if (token === 0 || thread?.state === 'Stopped') return undefined
    const elapsedMs = sample.now - before.now
    const stepMs = Math.min(elapsedMs, 2 * intervalMs)
    suspect.blockedMs += stepMs
    // If the thread's state is unknown and the sample is late, the process probably waited for a CPU. Do not count that
    // time as the execution's own.
    if (thread === undefined) suspect.ownMs += elapsedMs === stepMs ? stepMs : 0
    else if (thread.state === 'Waiting') suspect.ownMs += stepMs
    else suspect.ownMs += Math.min(stepMs, thread.cpuMs - (before.thread ?? thread).cpuMs)
    const [verdict, blockedMs = Infinity, ownMs = Infinity] = stages[suspect.stage] ?? []
    if (suspect.blockedMs < blockedMs || suspect.ownMs < ownMs) return undefined
    suspect.stage++
    return verdict
  }
}
