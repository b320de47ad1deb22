import { ActorError } from '../base/errors.ts'

const VALID_NAME =
  /^(?:[A-Za-z0-9\-_.*+:@&=,!~';]|%[0-9A-Fa-f]{2})(?:[A-Za-z0-9\-_.*$+:@&=,!~';]|%[0-9A-Fa-f]{2})*$/

/** Throws INVALID_NAME unless `name` is a valid path segment. A leading `$` is reserved for the runtime. */
export function checkName(name: string): void {
  if (VALID_NAME.test(name)) return
  throw new ActorError(
    'INVALID_NAME',
    `${JSON.stringify(name)} cannot name an actor: use letters, digits and -_.*$+:@&=,!~'; (not $ first), others as %hex`,
  )
}

/** Escapes any string, such as an entity id, into a valid actor name. Different strings get different names. */
export function escapeActorName(text: string): string {
  if (VALID_NAME.test(text) && !text.includes('%')) return text
  let name = ''
  for (const byte of new TextEncoder().encode(text)) {
    const char = String.fromCharCode(byte)
    name += /[A-Za-z0-9\-_.]/.test(char) ? char : `%${byte.toString(16).padStart(2, '0')}`
  }
  // `%ff` cannot collide with another name, because UTF-8 never uses that byte.
  return name === '' ? '%ff' : name
}

const LETTERS = 'abcdefghijklmnopqrstuvwxyz0123456789'

/** Returns the name of the `count`-th anonymous child: `$a`, `$b`, …, `$9`, `$ba`, … */
export function generatedName(count: number): string {
  let name = ''
  let rest = count
  do {
    name = LETTERS.charAt(rest % LETTERS.length) + name
    rest = Math.floor(rest / LETTERS.length)
  } while (rest > 0)
  return `$${name}`
}
