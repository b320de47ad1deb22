export const ID_LENGTH_MAX = 128
export const URL_LENGTH_MAX = 1_024

/**
 * Returns why `text` is not a valid id, or undefined. The result omits the text, which is untrusted and may be logged.
 *
 * Ids become parts of keys, URLs and log lines. `|` separates them in keys, and control characters or direction marks
 * could forge a log line.
 */
export function identifierFault(text: string): string | undefined {
  if (/^[\w.-]{1,128}$/.test(text)) return undefined
  if (text.length === 0) return 'is empty'
  if (text.length > ID_LENGTH_MAX) return `is longer than ${ID_LENGTH_MAX} characters`
  if (text.includes('|')) return 'contains a bar (|)'
  return textFault(text)
}

/** Returns why `text` is not acceptable as an HTTP(S) URL or absolute path, or undefined. */
export function urlFault(text: string): string | undefined {
  if (text.length === 0) return 'is empty'
  if (text.length > URL_LENGTH_MAX) return `is longer than ${URL_LENGTH_MAX} characters`
  // Reject a path that starts with `//` or `/\`, because browsers resolve it to another host.
  if (!/^(?:https?:\/\/[^/\\]|\/(?![/\\]))/.test(text))
    return 'does not start with http://, https:// or one slash'
  if (text.includes(' ')) return 'contains a space'
  return textFault(text)
}

function textFault(text: string): string | undefined {
  // oxlint-disable-next-line no-control-regex -- the regex is meant to find control characters
  if (/[\u0000-\u001f\u007f-\u009f\u2028\u2029]/.test(text)) return 'contains control characters'
  if (/[\u200e\u200f\u202a-\u202e\u2066-\u2069]/.test(text)) return 'contains direction marks'
  if (/[\p{Surrogate}\ufffd-\uffff]/u.test(text)) return 'is not valid Unicode'
  return undefined
}
