/**
 * An external lock that one node holds at a time, such as a database row or an orchestrator's object. Each instance
 * acts for one owner, and all nodes must use the same lock.
 */
export interface Lease {
  /** Resolves with true if the owner acquired or already held the lease, and false if another node holds it. */
  acquire(): Promise<boolean>
  /** Releases the lease. Resolves with true if the owner no longer holds it. */
  release(): Promise<boolean>
  /** Whether the owner still holds the lease, judging by local state. */
  check(): boolean
}

/** Calls a lease operation, turning a synchronous throw into a rejection. */
export function callLease(call: () => Promise<boolean>): Promise<boolean> {
  try {
    return Promise.resolve(call())
  } catch (cause) {
    return Promise.reject(cause as Error)
  }
}

/** Calls `lease.check`, treating an exception as false. */
export function isLeaseHeld(lease: Lease): boolean {
  try {
    return lease.check()
  } catch {
    return false
  }
}
