/**
 * The type of the option `storedAs`: the stored name of each renamed field or collection, by its path. It follows each
 * given key into the types. A list of all valid paths would be endless for a recursive type.
 *
 * @typeParam Keys - The keys of the option.
 * @internal
 */
export type StoredAs<Keys extends string, State, Collections, Streams> = {
  readonly [K in Keys]: string extends K
    ? string
    : true extends IsKey<K, State, Collections, Streams>
      ? string
      : `${K} is not the path of a field or collection`
}

type IsKey<Key, State, Collections, Streams> = Key extends `state/${infer Path}`
  ? Has<State, Path>
  : Key extends `collections/${infer Path}`
    ? (Path extends keyof Collections ? true : false) | RowsHave<Collections, Path>
    : Key extends `streams/${infer Path}`
      ? RowsHave<Streams, Path>
      : | Has<State, Key>
        | (Key extends keyof Collections ? true : false)
        | RowsHave<Collections, Key>
        | RowsHave<Streams, Key>

type RowsHave<Rows, Path> = Path extends `${infer Name extends keyof Rows & string}.${infer Rest}`
  ? Has<Rows[Name], Rest>
  : false

/** A union that includes `true` if a member of `Value` has a field at `Path`. */
type Has<Value, Path> = Path extends `${infer Step}.${infer Rest}`
  ? Has<Step extends '*' ? Items<Value> : Field<Value, Step>[number], Rest>
  : Path extends '*' | ''
    ? false
    : Field<Value, Path>['length'] extends 0
      ? false
      : true

type Items<Value> = unknown extends Value
  ? unknown
  : Value extends ReadonlyMap<unknown, infer Item>
    ? Item
    : Value extends readonly (infer Item)[] | ReadonlySet<infer Item>
      ? Item
      : Value extends Fieldless
        ? never
        : Value[keyof Value]

/** The type of a field in a tuple, or an empty tuple. The tuple shows that a field exists even if its type is generic. */
type Field<Value, Name> = unknown extends Value
  ? [unknown]
  : Value extends Fieldless
    ? []
    : Name extends keyof Value
      ? [Value[Name]]
      : Name extends `${infer Index extends keyof Value & number}`
        ? [Value[Index]]
        : []

/** The values whose properties, such as `length`, are not stored fields. */
type Fieldless =
  | string
  | number
  | bigint
  | boolean
  | null
  | undefined
  | Date
  | ArrayBuffer
  | ArrayBufferView
  | readonly unknown[]
  | ReadonlySet<unknown>
  | ReadonlyMap<unknown, unknown>
