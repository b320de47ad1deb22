import type { DurableKeys } from '../durable/durable-keys.ts'
import type { Environment } from '../environment.ts'
import type { Dissemination } from '../exchange/dissemination.ts'
import type { MemberView } from '../exchange/member-view.ts'
import type { TombstoneHorizon } from '../exchange/tombstone-horizon.ts'
import type { Housekeeping } from '../housekeeping/housekeeping.ts'
import type { StartupQueue } from '../quorum/startup-queue.ts'
import type { StaleDeletions } from '../recovery/stale-deletions.ts'
import type { Subscriptions } from '../subscriptions/subscriptions.ts'
import type { ReplicaTable } from '../table/replica-table.ts'

/** The components that `Replicator` shares with `ChangeReceiver`, `Startup` and `Shutdown`. */
export interface Parts {
  readonly env: Environment
  readonly table: ReplicaTable
  readonly members: MemberView
  readonly subscriptions: Subscriptions
  readonly dissemination: Dissemination
  readonly horizon: TombstoneHorizon
  readonly housekeeping: Housekeeping
  readonly durable: DurableKeys | undefined
  readonly staleDeletions: StaleDeletions
  readonly startupQueue: StartupQueue
}
