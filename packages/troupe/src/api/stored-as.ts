/** The type of the option `storedAs`: the stored name of each renamed field or collection, by its path. @internal */
export type StoredAs<_State, _Collections, _Streams> = Readonly<Record<string, string>>
