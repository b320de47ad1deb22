/**
 * A replica for browsers and Node.js processes outside the cluster. It keeps working offline.
 *
 * @module
 */
export {
  BoundedCounterKey,
  DisableWinsFlagKey,
  EnableWinsFlagKey,
  GCounterKey,
  GSetKey,
  IVarKey,
  type Key,
  LWWMapKey,
  LWWRegisterKey,
  MaxRegisterKey,
  MVRegisterKey,
  ORMapKey,
  ORMultiMapKey,
  ORSetKey,
  PNCounterKey,
  PNCounterMapKey,
  ResettableCounterKey,
} from '@troupe/replicator/keys'
export { openEdge } from './client/open.ts'
export { type EdgeStorage, memoryStorage } from './client/storage.ts'
export type { Edge, EdgeStatus, EdgeWaitOptions, OpenEdgeOptions } from './client/types.ts'
export { EdgeError, type EdgeErrorCode } from './errors.ts'
