export { type Codec, jsonCodec, type JsonCodecOptions } from './codec.ts'
export { DurableState, type DurableStateOptions } from './durable-state.ts'
export { type Delete, Effect, type Persist, type Then } from './effect.ts'
export { PersistenceError, type PersistenceErrorCode } from './errors.ts'
export { EventSourced, type EventSourcedOptions } from './event-sourced.ts'
export {
  type IndexEntry,
  type IndexHit,
  type IndexRange,
  type IndexRound,
  type IndexStore,
  type MissingPage,
} from './indexes.ts'
export {
  memoryStore,
  type MemoryStoreOptions,
  type StoreCall,
  type StoreFault,
} from './memory-store.ts'
export { type Latency, type PersistenceMetrics } from './metrics.ts'
export { Persistence, type PersistenceOptions } from './persistence.ts'
export { type OnCommand, type PersistentOptions } from './persistent-actor.ts'
export { type PersistenceSettings } from './settings.ts'
export { type PersistenceHealth } from './store-health.ts'
export {
  type Due,
  type DueQuery,
  type Encoded,
  type IdQuery,
  type Loaded,
  type LoadFence,
  type Peeked,
  type PersistenceStore,
  type Row,
  type RowChange,
  type RowRange,
  type RowStore,
  type Stored,
  type Write,
  type WriteOutcome,
} from './store.ts'
export { storeDisk } from './store-disk.ts'
