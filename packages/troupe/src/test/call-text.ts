/** Formats dependency calls for reports, hiding URL passwords and any text after a word such as "secret". */
import { messageText } from '@troupe/actor/spi'

export function callText(path: string, args: readonly unknown[]): string {
  const texts = args.map((arg) => valueText(arg, path))
  const last = texts.findIndex((text) => text.endsWith(HIDDEN))
  return `${path}(${(last < 0 ? texts : texts.slice(0, last + 1)).join(', ')})`
}

/** Formats an argument or result of `call`. Returns `HIDDEN` if `call` matches `SECRET` or has a hidden argument. */
export function valueText(value: unknown, call: string): string {
  if (SECRET.test(call) || call.endsWith(`${HIDDEN})`)) return HIDDEN
  const text = messageText([value], 10 * TEXT_MAX)
    .replace(/^\[ | \]$/g, '')
    .replace(/(:\/\/[^\s/:]*:)\S*@/g, `$1${HIDDEN}@`)
  const secret = SECRET.exec(text)
  if (secret !== null)
    return `${text.slice(0, Math.min(secret.index + secret[0].length, TEXT_MAX))} ${HIDDEN}`
  return text.length > TEXT_MAX ? `${text.slice(0, TEXT_MAX)}…` : text
}

const SECRET =
  /passw(?:or)?d|passphrase|secret|api[_-]?key|\b(?:pass|pwd|auth|authorization|bearer)\b/i
const HIDDEN = '***'
const TEXT_MAX = 200
