import { type WriteConsistency, writeMajority } from 'troupe'
import { type ActorSystem, retry } from 'troupe/actor'

/** The most attempts for a majority write. With timeouts and pauses, they total about 5.8 s. */
export const REMOVE_ATTEMPTS = 6

/**
 * Runs `write` with majority consistency, retrying if it rejects. Even a failed attempt takes effect on the nodes that
 * it reaches. The attempts have a timeout because an operator waits for the reply.
 */
export function withMajority(
  system: ActorSystem,
  write: (consistency: WriteConsistency) => Promise<void>,
): Promise<void> {
  const pauses = { minMs: 200, maxMs: 200, randomFactor: 0 }
  return retry(system, () => write(writeMajority({ timeoutMs: 800 })), {
    attempts: REMOVE_ATTEMPTS,
    ...pauses,
  })
}
