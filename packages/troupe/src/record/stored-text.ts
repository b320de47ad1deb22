/** Gives an encoded state its stored names. Each write needs that, and a scan is ten times faster than decoding. Pure. */
import { EACH, NO_RENAMES, type Renames } from '../api/renames.ts'
import { decode, encode } from '../values.ts'

/** Returns what `renames.toStored` makes of the value that `encode` has turned into `text`, encoded. */
export function storedText(renames: Renames, text: string): string {
  if (renames.isEmpty) return text
  let result = ''
  let copied = 0
  let hasContainer = false
  /** Renames the keys of the value that starts at `start`, and returns its end. */
  function rename(names: Renames, start: number): number {
    const isObject = text[start] === '{'
    if (names.isEmpty || !(isObject || text[start] === '[')) return endOf(text, start)
    if (text.startsWith('{"$type":', start)) {
      hasContainer ||= /^"(Map|Set|Object)"/.test(text.slice(start + 9, start + 17))
      return endOf(text, start)
    }
    let at = start + 1
    while (text[at] !== '}' && text[at] !== ']') {
      if (text[at] === ',') at++
      let inner = names.inner.get(EACH) ?? NO_RENAMES
      if (isObject) {
        const end = endOf(text, at)
        const raw = text.slice(at + 1, end - 1)
        const key = raw.includes('\\') ? (JSON.parse(`"${raw}"`) as string) : raw
        const stored = names.storedName(key)
        if (stored !== key) {
          result += text.slice(copied, at) + JSON.stringify(stored)
          copied = end
        }
        inner = names.at(key)
        at = end + 1
      }
      at = rename(inner, at)
    }
    return at + 1
  }
  rename(renames, 0)
  // The fields within a tagged container are not keys of the JSON.
  if (hasContainer) return encode(renames.toStored(decode(text)), 'state', Infinity)
  return result + text.slice(copied)
}

/** Returns the end of the JSON value that starts at `start`. The text has no white space between its tokens. */
function endOf(text: string, start: number): number {
  let depth = 0
  for (let at = start; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code === QUOTE) {
      for (let next; (next = text.charCodeAt(++at)) !== QUOTE;) if (next === BACKSLASH) at++
      if (depth === 0) return at + 1
    } else if (code === COMMA) {
      if (depth === 0) return at
    } else if ((code | 0x20) === OPENING) depth++
    else if ((code | 0x20) === CLOSING && --depth <= 0) return at + 1 + depth
  }
  return text.length
}

const [QUOTE, COMMA, BACKSLASH] = [0x22, 0x2c, 0x5c]
/** The codes of the braces. Those of the brackets differ from them in the bit 0x20. */
const [OPENING, CLOSING] = [0x7b, 0x7d]
