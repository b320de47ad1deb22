import type { Persistence } from '@troupe/persistence'
import type { NodeContext } from '../app.ts'
import type { CrashGuard } from '../crash-guard/guard.ts'
import type { Caller } from './caller.ts'
import type { AppMetrics } from './metrics.ts'
import type { Timers } from '../timers.ts'

/** What the entities of one node share. */
export interface Environment extends NodeContext {
  readonly persistence: Persistence
  readonly hasDueIndex: boolean
  readonly deps: unknown
  readonly caller: Caller
  readonly guard: CrashGuard
  readonly timers: Timers
  readonly metrics: AppMetrics
}
