import type { ReadonlyLWWRegister, ReadonlyORSet } from '@troupe/crdt'
import type { AnyKey, Replicated } from '../key.ts'

/** A replicated set, or one that is derived from others. */
export type SetOf<E> = Replicated<ReadonlyORSet<E>>

/**
 * What follows from replicated values. Each node works it out from its own replica, so it needs no
 * messages, is never written to, and is as new as what it comes from. Made by `Derive`.
 */
export interface Derived<out View> extends Replicated<View> {
  /** How it follows from what. @internal */
  readonly rule: Rule
  /** The keys that it is computed from. */
  readonly keys: readonly AnyKey[]
}

/** What `Derive.fold` gives. */
export interface Folded<R> extends ReadonlyLWWRegister<R> {
  readonly value: R
}

/** How to go on when an element comes, and when it goes. */
export interface Fold<E, R> {
  /** The result for an empty set. Plain data. */
  readonly initial: R
  /** The result with one element more. Elements come in no particular order. */
  readonly add: (result: R, element: E) => R
  /**
   * Undoes what `add` did with the element. Without it everything is added up anew when an element is
   * removed.
   */
  readonly remove?: (result: R, element: E) => R
}

/** How a derived value follows from others. */
export type Rule = SetRule | JoinRule | FoldRule

/** How a set does. */
export type SetRule =
  | {
      readonly type: 'Each'
      readonly sources: readonly AnySource[]
      /** What an element of the source stands for in the image. */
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
  /** The key of an element of the source at index `side`. */
  readonly keyOf: (element: unknown, side: number) => unknown
}

/** How a result does. */
interface FoldRule {
  readonly type: 'Fold'
  readonly sources: readonly [AnySource]
  readonly fold: Fold<unknown, unknown>
}

/** What can be read: a key, or what follows from keys. */
export type AnySource = AnyKey | Derived<unknown>

/**
 * Sets and results that follow from replicated sets, to be read and listened to like these. To be made
 * once, beside the keys:
 *
 * ```ts fragment
 * const Offers = Derive.join(Ads, Contracts, (ad) => ad.id, (contract) => contract.adId)
 * data.read(Offers)
 * ```
 *
 * An image lives as long as what it comes from: when an element is removed, its images go. After a
 * change only what depends on it is worked out, when somebody reads or listens. The functions are
 * called once for each element and have to depend on nothing else. What they throw is logged and
 * counted (`FunctionFailed`), and leaves out that element only.
 */
export const Derive: {
  /** The images of all elements; equal ones are one. */
  map<E, F>(source: SetOf<E>, image: (element: E) => F): Derived<ReadonlyORSet<F>>
  /** The elements for which `isIn` says so. */
  filter<E>(source: SetOf<E>, isIn: (element: E) => boolean): Derived<ReadonlyORSet<E>>
  /**
   * The pairs whose keys are equal: an inner join. Keys are plain data, compared by content. Memory is
   * linear in the two sets and the result.
   */
  join<E, F, K>(
    left: SetOf<E>,
    right: SetOf<F>,
    leftKey: (element: E) => K,
    rightKey: (element: F) => K,
  ): Derived<ReadonlyORSet<readonly [E, F]>>
  /** All pairs of an element of each. It takes memory for each pair: to match by key, use `join`. */
  product<E, F>(left: SetOf<E>, right: SetOf<F>): Derived<ReadonlyORSet<readonly [E, F]>>
  /** What is in one of them at least. */
  union<E, F>(left: SetOf<E>, right: SetOf<F>): Derived<ReadonlyORSet<E | F>>
  /** What is in both. */
  intersection<E>(left: SetOf<E>, right: SetOf<E>): Derived<ReadonlyORSet<E>>
  /** One result of all elements: a sum, a count, a price list. */
  fold<E, R>(source: SetOf<E>, fold: Fold<E, R>): Derived<Folded<R>>
} = {
  map: (source, image) =>
    derived('map', {
      type: 'Each',
      sources: [source as AnySource],
      imagesOf: (element) => [image(element as never)],
    }),
  filter: (source, isIn) =>
    derived('filter', {
      type: 'Each',
      sources: [source as AnySource],
      imagesOf: (element) => (isIn(element as never) ? [element] : []),
    }),
  join: (left, right, leftKey, rightKey) =>
    derived('join', {
      type: 'Join',
      sources: both(left, right),
      keyOf: (element, side) => (side === 0 ? leftKey : rightKey)(element as never),
    }),
  product: (left, right) =>
    derived('product', { type: 'Join', sources: both(left, right), keyOf: () => '' }),
  union: (left, right) => derived('union', { type: 'Union', sources: both(left, right) }),
  intersection: (left, right) =>
    derived('intersection', { type: 'Intersection', sources: both(left, right) }),
  fold: (source, fold) =>
    derived('fold', {
      type: 'Fold',
      sources: [source as AnySource],
      fold: fold as unknown as Fold<unknown, unknown>,
    }),
}

/** The keys it comes from in the end. */
export function keysOf({ rule }: { readonly rule: Rule }): ReadonlySet<AnyKey> {
  return new Set(rule.sources.flatMap((source) => (isDerived(source) ? source.keys : [source])))
}

export function isDerived(source: AnySource): source is Derived<unknown> {
  return 'rule' in source
}

/** Its name says how it came about: `filter(product(ads, contracts))`. */
function derived<View>(how: string, rule: Rule): Derived<View> {
  return {
    name: `${how}(${rule.sources.map(({ name }) => name).join(', ')})`,
    rule,
    keys: [...keysOf({ rule })],
  }
}

function both(left: SetOf<unknown>, right: SetOf<unknown>): readonly AnySource[] {
  return [left as AnySource, right as AnySource]
}
