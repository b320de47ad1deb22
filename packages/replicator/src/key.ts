import {
  BoundedCounter,
  type Crdt,
  type CrdtType,
  DisableWinsFlag,
  type Dotted,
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
  type ReadonlyBoundedCounter,
  type ReadonlyFlag,
  type ReadonlyGCounter,
  type ReadonlyGSet,
  type ReadonlyIVar,
  type ReadonlyLWWMap,
  type ReadonlyLWWRegister,
  type ReadonlyMaxRegister,
  type ReadonlyMVRegister,
  type ReadonlyORMap,
  type ReadonlyORMultiMap,
  type ReadonlyORSet,
  type ReadonlyPNCounter,
  type ReadonlyPNCounterMap,
  type ReadonlyResettableCounter,
  ResettableCounter,
} from '@troupe/crdt'
import { registerKeyType } from '@troupe/crdt/spi'
import { ReplicatorError } from './errors.ts'
import { KEY_LENGTH_MAX } from './key-length.ts'

declare const view: unique symbol

/** A key or derived value that can be read as `View`. */
export interface Replicated<out View> {
  /** Identifies the value on all nodes. */
  readonly name: string
  /** Carries the type `View`; absent at run time. @internal */
  readonly [view]?: View
}

/**
 * Names one replicated value and its type: the same name on all nodes is the same value. `T` is what
 * updates change, `View` what readers see.
 */
export interface Key<in out T extends Crdt, out View> extends Replicated<View> {
  /** The value's CRDT type. */
  readonly type: CrdtType<T>
}

/** A key whose value only Troupe changes, such as a mirror of entities. Apps read it and subscribe to it. */
export interface ReadonlyKey<out View> extends Replicated<View> {
  /** Makes updates and deletions fail. */
  readonly isReadonly: true
}

/** A key of any type. */
export interface AnyKey {
  /** Identifies the value on all nodes. */
  readonly name: string
  /** The value's CRDT type. */
  readonly type: CrdtType<Crdt>
}

/**
 * Creates the key of a replicated counter that only grows. Concurrent increments on different nodes all count. To
 * decrement too, use {@link PNCounterKey}.
 *
 * @example
 * ```ts
 * const Views = GCounterKey.create('views')
 * await data.update(Views, (views) => views.increment())
 * ```
 */
export const GCounterKey: {
  /** Creates a key with this cluster-wide name. Throws INVALID_KEY unless it has 1 to 1,000 characters. */
  create(name: string): Key<GCounter, ReadonlyGCounter>
} = {
  create: (name) => keyOf(name, GCounter),
}

/** Creates keys for counters that go up and down. */
export const PNCounterKey: {
  /** Creates a key with this cluster-wide name. */
  create(name: string): Key<PNCounter, ReadonlyPNCounter>
} = {
  create: (name) => keyOf(name, PNCounter),
}

/** Creates keys for counters that never go below 0; see `grantOnDemand`. */
export const BoundedCounterKey: {
  /** Creates a key with this cluster-wide name. */
  create(name: string): Key<BoundedCounter, ReadonlyBoundedCounter>
} = {
  create: (name) => keyOf(name, BoundedCounter),
}

/**
 * Creates the key of a replicated number of which the largest value wins, such as a version. It cannot count: two
 * nodes that both set 5 + 1 get 6.
 *
 * @example
 * ```ts
 * const Version = MaxRegisterKey.create('version')
 * await data.update(Version, (version) => version.set(7))
 * ```
 */
export const MaxRegisterKey: {
  /** Creates a key with this cluster-wide name. Throws INVALID_KEY unless it has 1 to 1,000 characters. */
  create(name: string): Key<MaxRegister, ReadonlyMaxRegister>
} = {
  create: (name) => keyOf(name, MaxRegister),
}

/** Creates keys for write-once variables. */
export const IVarKey: {
  /** Creates a key with this cluster-wide name. */
  create<V>(name: string): Key<IVar<V>, ReadonlyIVar<V>>
} = {
  create: <V>(name: string) => keyOf<IVar<V>, ReadonlyIVar<V>>(name, IVar),
}

/** Creates keys for grow-only sets. */
export const GSetKey: {
  /** Creates a key with this cluster-wide name. */
  create<E>(name: string): Key<GSet<E>, ReadonlyGSet<E>>
} = {
  create: <E>(name: string) => keyOf<GSet<E>, ReadonlyGSet<E>>(name, GSet),
}

/** Creates keys for last-writer-wins registers. */
export const LWWRegisterKey: {
  /** Creates a key with this cluster-wide name. */
  create<V>(name: string): Key<LWWRegister<V>, ReadonlyLWWRegister<V>>
} = {
  create: <V>(name: string) => keyOf<LWWRegister<V>, ReadonlyLWWRegister<V>>(name, LWWRegister),
}

/**
 * Creates the key of a replicated last-writer-wins map. If two nodes put or remove the same entry, the later timestamp
 * wins. Each entry replicates by itself. To merge concurrent writes instead, use {@link ORMapKey}.
 *
 * @example
 * ```ts
 * const Prices = LWWMapKey.create<string, number>('prices')
 * await data.update(Prices, (prices) => prices.put('tea', 350))
 * ```
 */
export const LWWMapKey: {
  /** Creates a key with this cluster-wide name. Throws INVALID_KEY unless it has 1 to 1,000 characters. */
  create<K extends string, V>(name: string): Key<LWWMap<K, V>, ReadonlyLWWMap<K, V>>
} = {
  create: <K extends string, V>(name: string) =>
    keyOf<LWWMap<K, V>, ReadonlyLWWMap<K, V>>(name, LWWMap),
}

/**
 * Creates the key of a replicated observed-remove set. A removal undoes only the additions that its node has seen,
 * so a concurrent addition wins.
 *
 * @example
 * ```ts
 * const Blocked = ORSetKey.create<string>('blocked')
 * await data.update(Blocked, (ids) => ids.add('ad-7'))
 * ```
 */
export const ORSetKey: {
  /** Creates a key with this cluster-wide name. Throws INVALID_KEY unless it has 1 to 1,000 characters. */
  create<E>(name: string): Key<ORSet<E>, ReadonlyORSet<E>>
} = {
  create: <E>(name: string) => keyOf<ORSet<E>, ReadonlyORSet<E>>(name, ORSet),
}

/** Creates keys for registers that keep all concurrently written values. */
export const MVRegisterKey: {
  /** Creates a key with this cluster-wide name. */
  create<V>(name: string): Key<MVRegister<V>, ReadonlyMVRegister<V>>
} = {
  create: <V>(name: string) => keyOf<MVRegister<V>, ReadonlyMVRegister<V>>(name, MVRegister),
}

/** Creates keys for flags where enabling wins over concurrent disabling. */
export const EnableWinsFlagKey: {
  /** Creates a key with this cluster-wide name. */
  create(name: string): Key<EnableWinsFlag, ReadonlyFlag>
} = {
  create: (name) => keyOf(name, EnableWinsFlag),
}

/** Creates keys for flags where disabling wins over concurrent enabling. */
export const DisableWinsFlagKey: {
  /** Creates a key with this cluster-wide name. */
  create(name: string): Key<DisableWinsFlag, ReadonlyFlag>
} = {
  create: (name) => keyOf(name, DisableWinsFlag),
}

/** Creates keys for counters that can be reset to 0. */
export const ResettableCounterKey: {
  /** Creates a key with this cluster-wide name. */
  create(name: string): Key<ResettableCounter, ReadonlyResettableCounter>
} = {
  create: (name) => keyOf(name, ResettableCounter),
}

/** Creates keys for maps of counters. */
export const PNCounterMapKey: {
  /** Creates a key with this cluster-wide name. */
  create<K extends string>(name: string): Key<PNCounterMap<K>, ReadonlyPNCounterMap<K>>
} = {
  create: <K extends string>(name: string) =>
    keyOf<PNCounterMap<K>, ReadonlyPNCounterMap<K>>(name, PNCounterMap),
}

/** Creates keys for maps of sets. */
export const ORMultiMapKey: {
  /** Creates a key with this cluster-wide name. */
  create<K extends string, E>(name: string): Key<ORMultiMap<K, E>, ReadonlyORMultiMap<K, E>>
} = {
  create: <K extends string, E>(name: string) =>
    keyOf<ORMultiMap<K, E>, ReadonlyORMultiMap<K, E>>(name, ORMultiMap),
}

/** Creates keys for maps whose values are CRDTs. */
export const ORMapKey: {
  /**
   * Creates a key with this cluster-wide name. `type` is the values' CRDT type, such as `ORSet` or `ORMap.of(ORSet)`.
   */
  create<K extends string, V extends Dotted>(
    name: string,
    type: CrdtType<V>,
  ): Key<ORMap<K, V>, ReadonlyORMap<K, V>>
} = {
  create: <K extends string, V extends Dotted>(name: string, type: CrdtType<V>) =>
    keyOf<ORMap<K, V>, ReadonlyORMap<K, V>>(name, ORMap.of<K, V>(type)),
}

/**
 * Creates a key of any type, and registers the type in this process. Also list a custom type in the replicator's
 * setting `types`: a node can receive its values before it has created a key.
 */
export function keyOf<T extends Crdt, View>(name: string, type: CrdtType<T>): Key<T, View> {
  registerKeyType(type)
  if (name.length >= 1 && name.length <= KEY_LENGTH_MAX) return { name, type }
  throw new ReplicatorError(
    'INVALID_KEY',
    `a key's name must have 1 to ${KEY_LENGTH_MAX} characters, got ${name.length}`,
  )
}
