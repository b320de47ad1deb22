/**
 * Limits the CPU time spent checking whether written values lose data when encoded. `ValueAudit` limits that for each
 * key, and this class for the whole node. Over budget, it admits a sample, plus one whole update per key per second.
 */
export class EncodingCheckLimiter {
  #tokens = BURST
  #refilledAt = 0
  #skippedCount = 0

  tryAcquire(entry: { auditedAt: number | undefined }, now: number): boolean {
    this.#tokens = Math.min(BURST, this.#tokens + (now - this.#refilledAt) * VALUES_PER_MS)
    this.#refilledAt = now
    // Round the value, because V8 stores small integers without allocating.
    const nowMs = Math.floor(now)
    if (nowMs - (entry.auditedAt ?? -Infinity) >= QUIET_MS) entry.auditedAt = nowMs
    if (this.#tokens < 1)
      return entry.auditedAt === nowMs || ++this.#skippedCount % SAMPLE_EVERY === 0
    this.#tokens--
    return true
  }
}

const BURST = 2_000
const VALUES_PER_MS = 0.25
const QUIET_MS = 1_000
const SAMPLE_EVERY = 101
