import type { TimerTask } from '../platform.ts'
import type { ActorSystem } from '../actor-system.ts'

/** A timer that belongs to no actor, and so does not end with one. */
export interface SystemTimer extends TimerTask {
  readonly system: ActorSystem
  /** The system has terminated: ends the timer, and says so to whoever waits for it. */
  systemEnded(): void
}

/**
 * Ends what would keep the process of a terminated system waiting. It is found in the wheel of timers, so
 * that an ask need not be registered for it.
 */
export function endSystemTimers(system: ActorSystem): void {
  for (const task of system.platform.timers.running()) {
    const timer = task as Partial<SystemTimer>
    // Tests run several systems on one clock.
    if (timer.system === system) timer.systemEnded?.()
  }
}
