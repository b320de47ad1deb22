import { arbiterMutants } from './arbiter.ts'
import { askingMutants } from './asking.ts'
import { backlogMutants } from './backlogs.ts'
import { brokenLinkMutants } from './broken-links.ts'
import { auctionMutants } from './auctions.ts'
import { budgetMutants } from './budgets.ts'
import { servingThreadMutants } from './serving-thread.ts'
import { callMutants } from './calls.ts'
import { crashGuardMutants } from './crash-guard.ts'
import { dataMutants } from './data.ts'
import { deliveryMutants } from './deliveries.ts'
import { deployMutants } from './deploys.ts'
import { downingMutants } from './downing.ts'
import { entityMutants } from './entities.ts'
import { evictionMutants } from './evictions.ts'
import { exploringMutants } from './exploring.ts'
import { handoverMutants } from './handovers.ts'
import { housekeepingMutants } from './housekeeping.ts'
import { indexMutants } from './indexes.ts'
import { lifecycleMutants } from './lifecycle.ts'
import { linkMutants } from './links.ts'
import { liveMutants } from './live.ts'
import { mailboxMutants } from './mailbox.ts'
import { membershipMutants } from './membership.ts'
import { mirrorMutants } from './mirrors.ts'
import type { Mutant } from './mutant.ts'
import { overloadMutants } from './overload.ts'
import { persistenceMutants } from './persistence.ts'
import { releaseMutants } from './releases.ts'
import { tracingMutants } from './tracing.ts'
import { repairMutants } from './repairs.ts'
import { replicationMutants } from './replication.ts'
import { reportMutants } from './reports.ts'
import { routingMutants } from './routing.ts'
import { shapeMutants } from './shapes.ts'
import { shardReportMutants } from './shard-reports.ts'
import { singletonAndShardMutants } from './singletons-and-shards.ts'
import { storeCopyMutants } from './store-copies.ts'
import { subscriberMutants } from './subscribers.ts'
import { supervisionMutants } from './supervision.ts'
import { taskMutants } from './tasks.ts'
import { timeMutants } from './time.ts'
import { userMutants } from './users.ts'
import { watchingMutants } from './watching.ts'

/** All of them: `npm run mutants` plants one after another. */
export const mutants: readonly Mutant[] = [
  ...arbiterMutants,
  ...askingMutants,
  ...backlogMutants,
  ...brokenLinkMutants,
  ...auctionMutants,
  ...budgetMutants,
  ...servingThreadMutants,
  ...callMutants,
  ...crashGuardMutants,
  ...dataMutants,
  ...deliveryMutants,
  ...deployMutants,
  ...downingMutants,
  ...entityMutants,
  ...evictionMutants,
  ...exploringMutants,
  ...handoverMutants,
  ...housekeepingMutants,
  ...indexMutants,
  ...mirrorMutants,
  ...lifecycleMutants,
  ...linkMutants,
  ...liveMutants,
  ...mailboxMutants,
  ...membershipMutants,
  ...overloadMutants,
  ...persistenceMutants,
  ...releaseMutants,
  ...tracingMutants,
  ...repairMutants,
  ...replicationMutants,
  ...reportMutants,
  ...routingMutants,
  ...shapeMutants,
  ...shardReportMutants,
  ...singletonAndShardMutants,
  ...storeCopyMutants,
  ...subscriberMutants,
  ...supervisionMutants,
  ...taskMutants,
  ...timeMutants,
  ...userMutants,
  ...watchingMutants,
]
