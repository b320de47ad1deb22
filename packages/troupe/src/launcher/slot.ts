import type { Child } from './child.ts'
import type { LocalNode } from './types.ts'

/** A named node of the local cluster. The slot outlives restarts of the node's process. */
export interface Slot {
  readonly name: string
  state: LocalNode['state']
  child: Child | undefined
  url: string | undefined
  /** The node's latest HTTP port. A restart reuses the port if it is free, so that printed URLs stay valid. */
  httpPort?: number
  isIsolated: boolean
  isCutFromStore: boolean
  /** The injected link delay, which survives restarts. */
  delayMs?: number | undefined
  /** The number of consecutive processes that exited soon after starting. */
  failures: number
  restart: NodeJS.Timeout | undefined
}

/** Whether an injected fault keeps the node from being a member for long. */
export function isCut({ isIsolated, isCutFromStore }: Slot): boolean {
  return isIsolated || isCutFromStore
}

export function heal(slot: Slot): void {
  slot.isIsolated = slot.isCutFromStore = false
  slot.delayMs = undefined
}

export function vacate(slot: Slot): void {
  clearTimeout(slot.restart)
  slot.state = 'down'
  slot.child = slot.url = undefined
}
