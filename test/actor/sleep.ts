import type { ActorSystemBase } from '@troupe/actor'
import { timerTask } from '@troupe/actor/spi'

/** Waits on the system's clock. */
export function sleep({ platform }: ActorSystemBase, ms: number): Promise<void> {
  return new Promise((resolve) => platform.timers.start(timerTask(resolve), ms))
}
