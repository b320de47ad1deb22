/** Converts between a Date and its text in encoded values. Runs in browsers too. */

/** Returns `date.toJSON()`. The built-in method is slow, so a usual date is formatted here. */
export function dateText(date: Date): string | null {
  const isPlain = IS_BUILT_IN && date.toJSON === toJSON && date.toISOString === toISOString
  const year = isPlain ? date.getUTCFullYear() : NaN
  if (!(year >= 1000 && year <= 9999)) return date.toJSON()
  const day = `${year}-${twoDigits(date.getUTCMonth() + 1)}-${twoDigits(date.getUTCDate())}`
  const minute = `${twoDigits(date.getUTCHours())}:${twoDigits(date.getUTCMinutes())}`
  const ms = date.getUTCMilliseconds()
  return `${day}T${minute}:${twoDigits(date.getUTCSeconds())}.${ms < 100 ? '0' : ''}${twoDigits(ms)}Z`
}

/** Reverses `dateText`. Throws RangeError if `text` is neither a date nor null, which stands for an invalid Date. */
export function dateOf(text: string | null): Date {
  const date = new Date(text ?? NaN)
  if (text !== null && Number.isNaN(date.getTime())) throw new RangeError('Invalid time value')
  return date
}

function twoDigits(number: number): string {
  return number < 10 ? `0${number}` : `${number}`
}

// oxlint-disable-next-line typescript/unbound-method -- they are only compared
const { toJSON, toISOString } = Date.prototype
/** False if the program replaced one of the methods before it loaded this module. */
const IS_BUILT_IN = [toJSON, toISOString].every((method) =>
  method.toString().includes('[native code]'),
)
