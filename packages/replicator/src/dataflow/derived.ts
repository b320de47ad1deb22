import type { ReadonlyLWWRegister, ReadonlyORSet } from '@troupe/crdt'
import type { AnyKey, Replicated } from '../key.ts'

/** A replicated set, or one that is derived from others. */
export type SetOf<E> = Replicated<ReadonlyORSet<E>>

/**
 * A read-only value created by {@link Derive}. Each node computes it from its own replicas, so it needs no messages and
 * is as current as its sources.
 */
export interface Derived<out View> extends Replicated<View> {
  /** The operation and its sources. @internal */
  readonly rule: Rule
  /** The keys that the value is computed from. */
  readonly keys: readonly AnyKey[]
}

/** The read-only register that holds the result of `Derive.fold`. */
export interface Folded<R> extends ReadonlyLWWRegister<R> {
  readonly value: R
}

/** An incremental reduction of a set's elements to one result. */
export interface Fold<E, R> {
  /** The result for an empty set. Plain data. */
  readonly initial: R
  /** Adds an element to the result. Elements arrive in no particular order. */
  readonly add: (result: R, element: E) => R
  /** Undoes `add` for one element. If omitted, each removal recomputes the whole result. */
  readonly remove?: (result: R, element: E) => R
}

/** Describes how a derived value is computed. */
export type Rule = SetRule | JoinRule | FoldRule

export type SetRule =
  | {
      readonly type: 'Each'
      readonly sources: readonly AnySource[]
      /** Maps a source element to its output elements. */
      readonly imagesOf: (element: unknown) => readonly unknown[]
    }
  | {
      readonly type: 'Union' | 'Intersection'
      readonly sources: readonly AnySource[]
    }

/** Pairs the elements of two sets whose keys are equal. */
export interface JoinRule {
  readonly type: 'Join'
  readonly sources: readonly AnySource[]
  /** Returns the join key of an element from `sources[side]`. */
  readonly keyOf: (element: unknown, side: number) => unknown
}

interface FoldRule {
  readonly type: 'Fold'
  readonly sources: readonly [AnySource]
  readonly fold: Fold<unknown, unknown>
}

/** A key or a derived value. */
export type AnySource = AnyKey | Derived<unknown>

/**
 * Derives values from replicated sets. You can read and subscribe to them like keys. Define each once, next to its
 * keys:
 *
 * ```ts fragment
 * const Offers = Derive.join(Ads, Contracts, (ad) => ad.id, (contract) => contract.adId)
 * data.read(Offers)
 * ```
 *
 * Removing a source element removes its results. Changes are applied incrementally, and only for a read or a
 * subscriber. Callbacks must be pure. They run once per added element, unless a fold is recomputed. If one throws, that
 * element is skipped, and the error is logged and counted (`FunctionFailed`).
 */
export const Derive: {
  /** Derives the set of distinct results of `image`. */
  map<E, F>(source: SetOf<E>, image: (element: E) => F): Derived<ReadonlyORSet<F>>
  /** Derives the set of elements that satisfy `isIn`. */
  filter<E>(source: SetOf<E>, isIn: (element: E) => boolean): Derived<ReadonlyORSet<E>>
  /**
   * Derives the pairs with equal keys: an inner join. Keys are plain data, compared by content. Memory is linear in the
   * two sets and the result.
   */
  join<E, F, K>(
    left: SetOf<E>,
    right: SetOf<F>,
    leftKey: (element: E) => K,
    rightKey: (element: F) => K,
  ): Derived<ReadonlyORSet<readonly [E, F]>>
  /** Derives the Cartesian product. Each pair takes memory, so use `join` to match by key. */
  product<E, F>(left: SetOf<E>, right: SetOf<F>): Derived<ReadonlyORSet<readonly [E, F]>>
  /** Derives the set of elements in either source. */
  union<E, F>(left: SetOf<E>, right: SetOf<F>): Derived<ReadonlyORSet<E | F>>
  /** Derives the set of elements in both sources. */
  intersection<E>(left: SetOf<E>, right: SetOf<E>): Derived<ReadonlyORSet<E>>
  /** Reduces all elements to one result, such as a sum. */
  fold<E, R>(source: SetOf<E>, fold: Fold<E, R>): Derived<Folded<R>>
} = {
  map: (source, image) =>
    createDerived('map', {
      type: 'Each',
      sources: [source as AnySource],
      imagesOf: (element) => [image(element as never)],
    }),
  filter: (source, isIn) =>
    createDerived('filter', {
      type: 'Each',
      sources: [source as AnySource],
      imagesOf: (element) => (isIn(element as never) ? [element] : []),
    }),
  join: (left, right, leftKey, rightKey) =>
    createDerived('join', {
      type: 'Join',
      sources: sourcePair(left, right),
      keyOf: (element, side) => (side === 0 ? leftKey : rightKey)(element as never),
    }),
  product: (left, right) =>
    createDerived('product', { type: 'Join', sources: sourcePair(left, right), keyOf: () => '' }),
  union: (left, right) =>
    createDerived('union', { type: 'Union', sources: sourcePair(left, right) }),
  intersection: (left, right) =>
    createDerived('intersection', { type: 'Intersection', sources: sourcePair(left, right) }),
  fold: (source, fold) =>
    createDerived('fold', {
      type: 'Fold',
      sources: [source as AnySource],
      fold: fold as unknown as Fold<unknown, unknown>,
    }),
}

/** Returns the keys that a rule depends on, transitively. */
export function sourceKeysOf({ rule }: { readonly rule: Rule }): ReadonlySet<AnyKey> {
  return new Set(rule.sources.flatMap((source) => (isDerived(source) ? source.keys : [source])))
}

export function isDerived(source: AnySource): source is Derived<unknown> {
  return 'rule' in source
}

/** Creates a derived value with a name like `filter(product(ads, contracts))`. */
function createDerived<View>(how: string, rule: Rule): Derived<View> {
  return {
    name: `${how}(${rule.sources.map(({ name }) => name).join(', ')})`,
    rule,
    keys: [...sourceKeysOf({ rule })],
  }
}

function sourcePair(left: SetOf<unknown>, right: SetOf<unknown>): readonly AnySource[] {
  return [left as AnySource, right as AnySource]
}
