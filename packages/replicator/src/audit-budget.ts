/**
 * Decides which written values are audited. `ValueAudit` has a budget for each key, which many busy keys multiply.
 * This one is for the node. Beyond it, a sample is audited, and one whole update of each key in every second.
 */
export class AuditBudget {
  #credit = BURST
  #refilledAt = 0
  #skipped = 0

  admits(entry: { auditedAt: number | undefined }, now: number): boolean {
    this.#credit = Math.min(BURST, this.#credit + (now - this.#refilledAt) * VALUES_PER_MS)
    this.#refilledAt = now
    // V8 stores a whole number in the entry itself.
    const nowMs = Math.floor(now)
    if (nowMs - (entry.auditedAt ?? -Infinity) >= QUIET_MS) entry.auditedAt = nowMs
    if (this.#credit < 1) return entry.auditedAt === nowMs || ++this.#skipped % SAMPLE_EVERY === 0
    this.#credit--
    return true
  }
}

const BURST = 2_000
const VALUES_PER_MS = 0.25
const QUIET_MS = 1_000
const SAMPLE_EVERY = 101
