// User messages are MessagePack with the record and type extensions that msgpackr defines. They are encoded
// here because msgpackr keeps extensions in one table per process, which the application may also use, and
// cannot stop at a size limit.

/** The field names of a record, in order. */
export type FieldNames = readonly string[]

/** Records shared by a link have numbers below this; records defined inside one message start here. */
export const RECORDS_MAX = 1_024
/** Objects with more fields are usually dictionaries, so their names are not shared. */
export const RECORD_FIELDS_MAX = 64

// Extension types that hold bytes.
export const UNDEFINED = 0
export const BIGINT = 0x42
export const TYPED_ARRAY = 0x74
export const DATE = 0xff
/** Holds a record number, and is followed by the field names and the values. */
export const RECORD = 0x72

// Extension types that tag the array that follows.
export const SET = 0x73
/** Name, message, cause, and optionally a map of own fields, the `errors` of an AggregateError, and the stack. */
export const ERROR = 0x65
export const REGEXP = 0x78
export const REF = 0x52
export const CODED_MESSAGE = 0x43
export const WIRE_VALUE = 0x57

/** The encoded form of a framework value, such as a ref. */
export type Tagged = readonly [tag: number, data: readonly unknown[]]

/** The typed array classes, indexed by the first byte of a TYPED_ARRAY. */
export const TYPED_ARRAYS: readonly (new (buffer: ArrayBuffer) => object)[] = [
  Int8Array,
  Uint8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
]
export const UINT8_ARRAY = 1
export const ARRAY_BUFFER = 16
export const DATA_VIEW = 17
