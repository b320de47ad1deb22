export { BoundedCounter, type ReadonlyBoundedCounter } from './bounded-counter.ts'
export {
  type Crdt,
  type CrdtType,
  type Digest,
  type Digests,
  encodeState,
  formatDigest,
  mergeState,
  type RecordSample,
  type Replica,
  type Stamp,
} from './crdt.ts'
export { crdtTypeNamed } from './crdt-types.ts'
export { CrdtError, type CrdtErrorCode } from './errors.ts'
export { type Dotted } from './dotted.ts'
export { DisableWinsFlag, EnableWinsFlag, type ReadonlyFlag } from './flag.ts'
export { GCounter, type ReadonlyGCounter } from './g-counter.ts'
export { GSet, type ReadonlyGSet } from './g-set.ts'
export type { Counts } from './internal/slot-counter.ts'
export { HybridClock, type HybridClockOptions } from './hybrid-clock.ts'
export { IVar, type ReadonlyIVar } from './i-var.ts'
export { LWWMap, type ReadonlyLWWMap } from './lww-map.ts'
export { LWWRegister, type ReadonlyLWWRegister } from './lww-register.ts'
export { MaxRegister, type ReadonlyMaxRegister } from './max-register.ts'
export { MVRegister, type ReadonlyMVRegister } from './mv-register.ts'
export { ORMap, type ReadonlyORMap } from './or-map.ts'
export { ORMultiMap, type ReadonlyORMultiMap } from './or-multi-map.ts'
export { ORSet, type ReadonlyORSet } from './or-set.ts'
export { PNCounter, type ReadonlyPNCounter } from './pn-counter.ts'
export { PNCounterMap, type ReadonlyPNCounterMap } from './pn-counter-map.ts'
export { ResettableCounter, type ReadonlyResettableCounter } from './resettable-counter.ts'
export { type Ordering, VersionVector } from './version-vector.ts'
