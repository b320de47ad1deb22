import type { TimerTask } from '../../platform/platform.ts'
import type { ActorSystem } from '../../api/actor-system.ts'

/** A timer that belongs to no actor, and so does not end with one. */
export interface SystemTimer extends TimerTask {
  readonly system: ActorSystem
  /** Cancels the timer and notifies any waiting caller, when the system has terminated. */
  onSystemTerminated(): void
}

/**
 * Ends a terminated system's timers, which would keep the process alive. Scanning the timer service saves registering
 * every ask.
 */
export function endSystemTimers(system: ActorSystem): void {
  for (const task of system.platform.timers.running()) {
    const timer = task as Partial<SystemTimer>
    // Tests run several systems on one clock.
    if (timer.system === system) timer.onSystemTerminated?.()
  }
}
