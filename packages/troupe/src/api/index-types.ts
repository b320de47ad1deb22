import type { Duration, Moment } from '../duration.ts'

/** One element of the tuple that an index function returns. */
export type IndexPart = string | number | boolean | Moment

/** Gives the index functions their parameter type, and makes their results tuples. @internal */
export interface IndexTable<State> {
  readonly [name: string]: (state: State) => readonly [IndexPart, ...IndexPart[]] | undefined
}

/** Any prefix of the tuple that an index function returns. */
export type IndexPrefix<Index> = Index extends (state: never) => infer Result
  ? Exclude<Result, undefined> extends infer Parts
    ? { readonly [I in keyof Parts]?: Parts[I] extends Moment ? Moment : Parts[I] }
    : never
  : never

/** The timeout and abort signal of `list` and `find`. */
export interface ReadOptions {
  /** How long reading each page may take. By default, a `connect` client retries a page for 60 s. */
  readonly timeout?: Duration | undefined
  /** Aborting stops waiting and retrying. The iteration throws the abort reason. */
  readonly signal?: AbortSignal | undefined
}

/** Options of `find`. */
export interface FindOptions extends ReadOptions {
  /** The inclusive lower bound for the first tuple element after the prefix. */
  readonly from?: IndexPart | undefined
  /** The exclusive upper bound for the first tuple element after the prefix. */
  readonly to?: IndexPart | undefined
  /** Starts at the highest entry. Default false. */
  readonly reverse?: boolean | undefined
  /** The maximum number of entities. Default: all. */
  readonly limit?: number | undefined
  /** The `cursor` of an earlier result of this query, after which to continue. */
  readonly after?: string | undefined
}

/** An entity that `find` has found. */
export interface Found<State> {
  /** The entity's id. */
  readonly id: string
  /** The stored state. Throws STATE_TOO_NEW if it was stored with a higher `version`. */
  readonly state: State
  /** The position to pass as `after` to continue from here. */
  readonly cursor: string
}

/** An entity's entry in one index. */
export interface InspectedIndex {
  /** The name of the index. */
  readonly name: string
  /** What the index function returns; undefined for no entry. */
  readonly parts?: readonly IndexPart[] | undefined
  /** Why the index function fails for this state. */
  readonly error?: string | undefined
}
