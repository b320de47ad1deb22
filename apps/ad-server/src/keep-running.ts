import { Behaviors } from 'troupe'
import type { ActorSystem } from 'troupe/actor'

/**
 * Starts `task` every 500 ms unless it is still running, until the node shuts down. Logs at most one failure a minute.
 */
export function keepRunning(system: ActorSystem, name: string, task: () => Promise<unknown>): void {
  let running: Promise<unknown> | undefined
  let quietUntil = -Infinity
  const warn = (err: unknown): void => {
    const now = system.platform.clock.monotonicMs()
    if (now < quietUntil || system.coordinatedShutdown.reason) return
    quietUntil = now + 60_000
    system.log.warn({ err }, `cannot ${name.replaceAll('-', ' ')} now; the node serves and retries`)
  }
  const behavior = Behaviors.setup<'Tick'>(({ timers }) => {
    timers.startTimerWithFixedDelay('tick', 'Tick', 500)
    return Behaviors.receive(() => {
      if (system.coordinatedShutdown.reason) return Behaviors.stopped
      running ??= task()
        .catch(warn)
        .finally(() => (running = undefined))
      return Behaviors.same
    })
  })
  system.systemActorOf(behavior, name)
}
