// Re-exported so that programs can name these types without depending on `@troupe/crdt`.
export type {
  BoundedCounter,
  Crdt,
  DisableWinsFlag,
  EnableWinsFlag,
  GCounter,
  GSet,
  IVar,
  LWWMap,
  LWWRegister,
  MaxRegister,
  MVRegister,
  ORMap,
  ORMultiMap,
  ORSet,
  PNCounter,
  PNCounterMap,
  ReadonlyBoundedCounter,
  ReadonlyFlag,
  ReadonlyGCounter,
  ReadonlyGSet,
  ReadonlyIVar,
  ReadonlyLWWMap,
  ReadonlyLWWRegister,
  ReadonlyMaxRegister,
  ReadonlyMVRegister,
  ReadonlyORMap,
  ReadonlyORMultiMap,
  ReadonlyORSet,
  ReadonlyPNCounter,
  ReadonlyPNCounterMap,
  ReadonlyResettableCounter,
  ResettableCounter,
} from '@troupe/crdt'
export type { ChangedNames, NameIn } from './subscriptions/changed-names.ts'
export { decrementOnDemand, grantOnDemand } from './bounded-counters.ts'
export { Replicate, type ReplicatorCommand } from './commands.ts'
export {
  type Majority,
  type MajorityOptions,
  type MajorityPlusOptions,
  type ReadConsistency,
  readAll,
  readFrom,
  readLocal,
  readMajority,
  readMajorityPlus,
  type UntimedMajority,
  type UntimedOptions,
  type WriteConsistency,
  writeAll,
  writeLocal,
  writeMajority,
  writeMajorityPlus,
  writeTo,
} from './consistency.ts'
export { Derive, type Derived, type Fold, type Folded, type SetOf } from './dataflow/derived.ts'
export { DistributedData, type UpdateOptions } from './distributed-data.ts'
export type { Change, ListenerOptions } from './subscriptions/subscriptions.ts'
export type { DurableSettings, DurableStore } from './durable-store.ts'
export { ReplicatorError, type ReplicatorErrorCode } from './errors.ts'
export type { ReplicatorHealth } from './metrics.ts'
export {
  type AnyKey,
  BoundedCounterKey,
  DisableWinsFlagKey,
  EnableWinsFlagKey,
  GCounterKey,
  GSetKey,
  IVarKey,
  type Key,
  keyOf,
  LWWMapKey,
  LWWRegisterKey,
  MaxRegisterKey,
  MVRegisterKey,
  ORMapKey,
  ORMultiMapKey,
  ORSetKey,
  PNCounterKey,
  PNCounterMapKey,
  type ReadonlyKey,
  type Replicated,
  ResettableCounterKey,
} from './key.ts'
export { type ReplicatorMetrics } from './metrics.ts'
export { type PeerMetrics } from './exchange/peer.ts'
export type {
  DataDeleted,
  DeleteReply,
  DeleteSuccess,
  GetFailure,
  GetReply,
  GetSuccess,
  KeyIds,
  ModifyFailure,
  NotFound,
  RefusalOfCall,
  ReplicaCount,
  ReplicationDeleteFailure,
  ShortfallReason,
  StoreFailure,
  SubscribeReply,
  SubscribeReplyOf,
  UpdateReply,
  UpdateSuccess,
  UpdateTimeout,
} from './replies.ts'
export { type ReplicatorSettings } from './settings.ts'
export type { Passed, Passing, Threshold } from './driver/threshold-read.ts'
export type { WaitOptions } from './subscriptions/waiting.ts'
