import { timerTask } from '@troupe/actor/spi'
import type { Environment } from '../environment.ts'
import type { ReadConsistency, WriteConsistency } from './consistency.ts'

/**
 * Wraps the callback of a write or read. A node that is cut off may belong to a majority that has been evicted, so
 * the success of a majority waits until that ends, or becomes a timeout. Other levels get `done` itself.
 */
export function unlessCutOff<Outcome extends string>(
  env: Pick<Environment, 'isCutOff' | 'now' | 'timers'>,
  consistency: WriteConsistency | ReadConsistency,
  startedAt: number,
  done: (outcome: Outcome | 'Timeout') => void,
): (outcome: Outcome) => void {
  if (consistency.type !== 'WriteMajority' && consistency.type !== 'ReadMajority') return done
  const settle = (outcome: Outcome): void => {
    if (outcome !== 'Success' || !env.isCutOff()) return done(outcome)
    const leftMs = startedAt + consistency.timeoutMs - env.now()
    if (leftMs < 1) return done('Timeout')
    const again = timerTask(() => settle(outcome))
    env.timers.start(again, Math.min(leftMs, POLL_MS))
  }
  return settle
}

const POLL_MS = 100
