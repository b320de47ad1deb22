import type { ActorRef } from '../refs/actor-ref.ts'
import type { Logger } from '../base/logger.ts'
import type { Clock } from '../platform/platform.ts'
import { actorName, topLevelNameOf } from './actor-names.ts'

/**
 * Warns, at most once a minute, when most of a node's asks to one type of actor time out or expire.
 *
 * Replies are counted only during a sampling period, which starts after ten failures within a minute, so a healthy node
 * pays nothing. The period's end is checked as asks finish, so it needs no timer.
 */
export class FailingAskMonitor {
  /** The ask outcomes by actor type. Null outside a sampling period. */
  sampledOutcomes: Map<string, Outcomes> | null = null
  /** Actor types that are ignored, because they report their own overload. */
  readonly ignored: Set<string> = new Set()
  readonly #log: Logger
  readonly #clock: Pick<Clock, 'monotonicMs'>
  /** When the current sampling period, or the counting of `#failures`, began. */
  #periodStartedAt = -Infinity
  #failures = 0
  #warnedAt = -Infinity

  constructor(log: Logger, clock: Pick<Clock, 'monotonicMs'>) {
    this.#log = log
    this.#clock = clock
  }

  /** Records an ask's outcome. Callers may omit replies while `sampledOutcomes` is null. */
  onAskEnded(target: ActorRef<never>, outcome: keyof Outcomes): void {
    const type = typeOfTarget(target)
    if (type === undefined || this.ignored.has(type)) return
    const now = this.#clock.monotonicMs()
    if (now - this.#periodStartedAt > MINUTE_MS) this.#startPeriod(null, now)
    const { sampledOutcomes } = this
    if (sampledOutcomes === null) {
      const isDue = outcome !== 'replied' && now - this.#warnedAt >= MINUTE_MS - SAMPLE_MS
      if (isDue && ++this.#failures === FAILURES_MIN) this.#startPeriod(new Map(), now)
      return
    }
    const outcomes = sampledOutcomes.get(type) ?? { replied: 0, timedOut: 0, expired: 0 }
    if (sampledOutcomes.size < TYPES_MAX) sampledOutcomes.set(type, outcomes)
    outcomes[outcome]++
    if (now - this.#periodStartedAt >= SAMPLE_MS) this.#warnIfMostlyFailing(sampledOutcomes, now)
  }

  #warnIfMostlyFailing(sample: ReadonlyMap<string, Outcomes>, now: number): void {
    this.#startPeriod(null, now)
    const [worst] = [...sample]
      .filter(([, each]) => failureCount(each) > Math.max(each.replied, 1))
      .toSorted(([, a], [, b]) => failureCount(b) - failureCount(a))
    if (worst === undefined) return
    this.#warnedAt = now
    this.#log.warn(
      { type: worst[0], ...worst[1] },
      'most asks to a type of actor time out or expire. Check the store, and that the actor replies. If it is overloaded, give requests with attempts retryTimeouts: false, spread its work, add nodes, or shed load with startWithinMs or mailboxCapacity',
    )
  }

  #startPeriod(sample: Map<string, Outcomes> | null, now: number): void {
    this.sampledOutcomes = sample
    this.#periodStartedAt = now
    this.#failures = 0
  }
}

interface Outcomes {
  replied: number
  timedOut: number
  expired: number
}

function failureCount({ timedOut, expired }: Outcomes): number {
  return timedOut + expired
}

/** Returns the name of the target's sharded type, singleton or top-level ancestor, or undefined for a runtime actor. */
function typeOfTarget(
  target: ActorRef<never> & { readonly typeName?: string },
): string | undefined {
  const name = target.typeName ?? actorName(target) ?? PROXY.exec(target.path)?.[1]
  return name && topLevelNameOf(name)
}

const PROXY = /^\/system\/singleton-proxy-(.+)/
const FAILURES_MIN = 10
const SAMPLE_MS = 10_000
const MINUTE_MS = 60_000
const TYPES_MAX = 1_000
