import {
  BoundedCounter,
  type Crdt,
  type CrdtType,
  DisableWinsFlag,
  type Dotted,
  type DottedType,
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

declare const view: unique symbol

/** What readers see as `View`: the value of a key, or what follows from such values (`Derive`). */
export interface Replicated<out View> {
  /** The same on all nodes. */
  readonly name: string
  /** Carries the type; has no value. @internal */
  readonly [view]?: View
}

/**
 * Names one replicated value and its type: the same name on all nodes is the same value. `T` is what
 * updates change, `View` what readers see.
 */
export interface Key<in out T extends Crdt, out View> extends Replicated<View> {
  /** How to make a value of it. */
  readonly type: CrdtType<T>
}

/** Some key, whatever its type. */
export interface AnyKey {
  /** The same on all nodes. */
  readonly name: string
  /** How to make a value of it. */
  readonly type: CrdtType<Crdt>
}

/**
 * Creates the key of a replicated counter that only grows. Concurrent increments on different nodes all count.
 *
 * @example
 * ```ts
 * const Views = GCounterKey.create('views')
 * await data.update(Views, (views) => views.increment())
 * ```
 */
export const GCounterKey: {
  /**
   * Creates the key. The same `name` is the same value on every node. A name has 1 to 1,000 characters; otherwise
   * this throws INVALID_KEY.
   */
  create(name: string): Key<GCounter, ReadonlyGCounter>
} = {
  create: (name) => keyOf(name, GCounter),
}

/** Makes keys of counters that go up and down. */
export const PNCounterKey: {
  /** `name`: the same on all nodes. */
  create(name: string): Key<PNCounter, ReadonlyPNCounter>
} = {
  create: (name) => keyOf(name, PNCounter),
}

/** Makes keys of counters that never go below 0: see `grantOnDemand`. */
export const BoundedCounterKey: {
  /** `name`: the same on all nodes. */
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
  /**
   * Creates the key. The same `name` is the same value on every node. A name has 1 to 1,000 characters; otherwise
   * this throws INVALID_KEY.
   */
  create(name: string): Key<MaxRegister, ReadonlyMaxRegister>
} = {
  create: (name) => keyOf(name, MaxRegister),
}

/** Makes keys of variables that are set once. */
export const IVarKey: {
  /** `name`: the same on all nodes. */
  create<V>(name: string): Key<IVar<V>, ReadonlyIVar<V>>
} = {
  create: <V>(name: string) => keyOf<IVar<V>, ReadonlyIVar<V>>(name, IVar),
}

/** Makes keys of sets that only grow. */
export const GSetKey: {
  /** `name`: the same on all nodes. */
  create<E>(name: string): Key<GSet<E>, ReadonlyGSet<E>>
} = {
  create: <E>(name: string) => keyOf<GSet<E>, ReadonlyGSet<E>>(name, GSet),
}

/** Makes keys of single values of which the last writer wins. */
export const LWWRegisterKey: {
  /** `name`: the same on all nodes. */
  create<V>(name: string): Key<LWWRegister<V>, ReadonlyLWWRegister<V>>
} = {
  create: <V>(name: string) => keyOf<LWWRegister<V>, ReadonlyLWWRegister<V>>(name, LWWRegister),
}

/**
 * Creates the key of a replicated last-writer-wins map. If two nodes put or remove the same entry, the later
 * timestamp wins. Each entry replicates by itself.
 *
 * @example
 * ```ts
 * const Prices = LWWMapKey.create<string, number>('prices')
 * await data.update(Prices, (prices) => prices.put('tea', 350))
 * ```
 */
export const LWWMapKey: {
  /**
   * Creates the key. The same `name` is the same value on every node. A name has 1 to 1,000 characters; otherwise
   * this throws INVALID_KEY.
   */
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
  /**
   * Creates the key. The same `name` is the same value on every node. A name has 1 to 1,000 characters; otherwise
   * this throws INVALID_KEY.
   */
  create<E>(name: string): Key<ORSet<E>, ReadonlyORSet<E>>
} = {
  create: <E>(name: string) => keyOf<ORSet<E>, ReadonlyORSet<E>>(name, ORSet),
}

/** Makes keys of registers that keep values side by side that were set at the same time. */
export const MVRegisterKey: {
  /** `name`: the same on all nodes. */
  create<V>(name: string): Key<MVRegister<V>, ReadonlyMVRegister<V>>
} = {
  create: <V>(name: string) => keyOf<MVRegister<V>, ReadonlyMVRegister<V>>(name, MVRegister),
}

/** Makes keys of flags that are on when switched on and off at the same time. */
export const EnableWinsFlagKey: {
  /** `name`: the same on all nodes. */
  create(name: string): Key<EnableWinsFlag, ReadonlyFlag>
} = {
  create: (name) => keyOf(name, EnableWinsFlag),
}

/** Makes keys of flags that are off when switched on and off at the same time. */
export const DisableWinsFlagKey: {
  /** `name`: the same on all nodes. */
  create(name: string): Key<DisableWinsFlag, ReadonlyFlag>
} = {
  create: (name) => keyOf(name, DisableWinsFlag),
}

/** Makes keys of counters that can be set back to 0. */
export const ResettableCounterKey: {
  /** `name`: the same on all nodes. */
  create(name: string): Key<ResettableCounter, ReadonlyResettableCounter>
} = {
  create: (name) => keyOf(name, ResettableCounter),
}

/** Makes keys of maps of counters. */
export const PNCounterMapKey: {
  /** `name`: the same on all nodes. */
  create<K extends string>(name: string): Key<PNCounterMap<K>, ReadonlyPNCounterMap<K>>
} = {
  create: <K extends string>(name: string) =>
    keyOf<PNCounterMap<K>, ReadonlyPNCounterMap<K>>(name, PNCounterMap),
}

/** Makes keys of maps of sets. */
export const ORMultiMapKey: {
  /** `name`: the same on all nodes. */
  create<K extends string, E>(name: string): Key<ORMultiMap<K, E>, ReadonlyORMultiMap<K, E>>
} = {
  create: <K extends string, E>(name: string) =>
    keyOf<ORMultiMap<K, E>, ReadonlyORMultiMap<K, E>>(name, ORMultiMap),
}

/** Makes keys of maps whose values are replicated values themselves. */
export const ORMapKey: {
  /** `name`: the same on all nodes; `type`: that of the values, such as `ORSet` or `ORMap.of(ORSet)`. */
  create<K extends string, V extends Dotted>(
    name: string,
    type: DottedType<V>,
  ): Key<ORMap<K, V>, ReadonlyORMap<K, V>>
} = {
  create: <K extends string, V extends Dotted>(name: string, type: DottedType<V>) =>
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

export const KEY_LENGTH_MAX = 1_000
