/** What the watchdog sees of the guarded thread at one moment. */
export interface Sample {
  /** Monotonic time. */
  readonly now: number
  /** Changes while the event loop turns. */
  readonly heartbeat: number
  /** Identifies the execution whose code is running; 0 for any other code. */
  readonly token: number
  readonly isDebugged: boolean
  /** From the operating system, where it is available. `Runnable` includes waiting for a CPU. */
  readonly thread?:
    | { readonly state: 'Runnable' | 'Waiting' | 'Stopped'; readonly cpuMs: number }
    | undefined
}

/**
 * Each is given once, in this order. `Slow`: prepare to record the execution. `Blocked`: record it. `Stuck`:
 * the thread may never be able to log it.
 */
export type Verdict = 'Slow' | 'Blocked' | 'Stuck'

/**
 * Decides whether one execution blocks the event loop, from a sample every `intervalMs`. Pure.
 *
 * Only observed time counts, so a process pause adds at most two intervals. Part of that time must be the
 * execution's own: it computed, or waited for something other than a CPU. That part is small enough to catch
 * an endless loop that gets an eighth of a CPU before its node is evicted.
 *
 * The watchdog runs this function from its source text, so it must use nothing else from this module.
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
    // Other code can run between two callbacks of the suspect while the event loop stays blocked.
    if (token === 0 || thread?.state === 'Stopped') return undefined
    const elapsedMs = sample.now - before.now
    const stepMs = Math.min(elapsedMs, 2 * intervalMs)
    suspect.blockedMs += stepMs
    // Without the thread's state, a late sample is the only sign of a starved process.
    if (thread === undefined) suspect.ownMs += elapsedMs === stepMs ? stepMs : 0
    else if (thread.state === 'Waiting') suspect.ownMs += stepMs
    else suspect.ownMs += Math.min(stepMs, thread.cpuMs - (before.thread ?? thread).cpuMs)
    const [verdict, blockedMs = Infinity, ownMs = Infinity] = stages[suspect.stage] ?? []
    if (suspect.blockedMs < blockedMs || suspect.ownMs < ownMs) return undefined
    suspect.stage++
    return verdict
  }
}
