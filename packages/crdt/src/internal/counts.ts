// The arithmetic of a `ResettableCounter`. `counter-payload.ts` has the encoding.

/** The count of `replica` as of its write `number`. */
export interface Count {
  readonly replica: string
  readonly number: number
  readonly count: number
  /** Undefined if release 0.12 wrote the count. A reset then leaves no record of it. */
  readonly run: Run | undefined
}

/** Describes a replica's writes since it last had no count. Their sum, the *running total*, is `base + count`. */
export interface Run {
  /** Resets of writes up to this number are applied already, or concern an earlier run. */
  readonly from: number
  /** The part of the running total that is not in the count. */
  readonly base: number
  /** The number of the last increment or decrement. Later writes only repeat the count. */
  readonly last: number
}

/** The counts in one write (dot). */
export interface Write {
  readonly own: Count
  /** The counts that the writer has taken over from stopped replicas. */
  readonly taken: readonly Count[]
  /** Every write of this writer with a higher number has all of `taken`. Infinity if that is unknown. */
  readonly tookAfter: number
}

/** Records that a reset has seen the write `number` of `replica`, whose running total was then `total`. */
export interface Reset {
  readonly replica: string
  readonly number: number
  readonly total: number
}

/** Returns what `resets` leave of a write's counts, the writer's first. A count that they do not affect is not copied. */
export function countsAfter({ own, taken, tookAfter }: Write, resets: readonly Reset[]): Count[] {
  // A replica that has forgotten a stopped replica's id sees that count as a part of its holder's, and records only that.
  const hasSeenTaken = resets.some(
    (each) => each.replica === own.replica && each.number > tookAfter,
  )
  return [own, ...taken].map((count) => {
    const { replica, number } = count
    const left = afterReset(count, latestReset(resets, replica))
    return hasSeenTaken && count !== own ? afterReset(left, { replica, number, total: 0 }) : left
  })
}

/** Returns the reset that has seen the most of `replica`. The total breaks ties, which only faulty input has. */
function latestReset(resets: readonly Reset[], replica: string): Reset | undefined {
  let latest: Reset | undefined
  for (const each of resets) {
    if (each.replica !== replica) continue
    if (latest === undefined || (each.number - latest.number || each.total - latest.total) > 0)
      latest = each
  }
  return latest
}

function afterReset(before: Count, reset: Reset | undefined): Count {
  const { replica, number, run } = before
  if (reset === undefined || run === undefined || reset.number <= run.from) return before
  const total = run.base + before.count
  const count = reset.number >= number ? 0 : total - reset.total
  if (!Number.isSafeInteger(count)) return before
  return {
    replica,
    number,
    count,
    run: { from: reset.number, base: total - count, last: run.last },
  }
}

/** Returns the record with which a reset undoes `count`, or undefined if it needs none. */
export function resetOf({ replica, number, count, run }: Count): Reset | undefined {
  if (run === undefined || number <= run.from) return undefined
  const total = run.base + count
  return Number.isSafeInteger(total) ? { replica, number, total } : undefined
}

/** Returns the run of `count`, or begins one at its write. */
export function runOf({ number, run }: Count): Run {
  return run ?? { from: number - 1, base: 0, last: number }
}

/** Whether resets have seen all increments and decrements, so that the count can be dropped. */
export function isUndone({ count, run }: Count): boolean {
  return count === 0 && run !== undefined && run.last <= run.from
}

/**
 * Adds the count `absorbed` to that of its holder. The running total stays, because a reset must record the same one
 * before and after. Such a reset also undoes the added count.
 */
export function withAbsorbed(own: Count, absorbed: Count): Count {
  const { number, count, run } = own
  return {
    ...own,
    count: count + absorbed.count,
    run: run && { from: run.from, base: run.base - absorbed.count, last: number },
  }
}

/** Returns each replica's latest count. */
export function latestByReplica(counts: Iterable<Count>): Map<string, Count> {
  const latest = new Map<string, Count>()
  for (const count of counts) {
    const known = latest.get(count.replica)
    if (known === undefined || isLater(count, known)) latest.set(count.replica, count)
  }
  return latest
}

/** Compares by write number, then by applied resets, then by count, so that replicas converge even on faulty input. */
function isLater(a: Count, b: Count): boolean {
  return (a.number - b.number || (a.run?.from ?? 0) - (b.run?.from ?? 0) || a.count - b.count) > 0
}
