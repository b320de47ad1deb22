/** The longest name of a key, in UTF-16 code units. */
export const KEY_LENGTH_MAX = 1_000
