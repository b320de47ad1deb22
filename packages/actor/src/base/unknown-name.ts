import { ActorError } from './errors.ts'

/** Throws INVALID_SETTING for an unknown option. `Refusal` is the calling package's error class. */
export function checkKnownOptions(
  options: object,
  known: object,
  Refusal: new (code: 'INVALID_SETTING', text: string) => Error = ActorError,
): void {
  for (const name in options) {
    if (!Object.hasOwn(known, name))
      throw new Refusal('INVALID_SETTING', unknownOptionText(name, known))
  }
}

/** Throws INVALID_SETTING if an option that protects data is explicitly undefined, as from an unset variable. */
export function checkNotUndefined<Options extends object>(
  options: Options,
  name: keyof Options & string,
  Refusal: new (code: 'INVALID_SETTING', text: string) => Error = ActorError,
): void {
  if (options[name] !== undefined || !(name in options)) return
  const text = `${name} is undefined, as from an unset variable; give it a value, or leave it out if you do not need it`
  throw new Refusal('INVALID_SETTING', text)
}

/**
 * Builds the error message for an unknown option, suggesting the closest name. Ignoring a misspelling would silently
 * keep the default.
 */
export function unknownOptionText(name: string, known: object): string {
  const names = Object.keys(known)
  const distances = names.map((each) => editDistance(name.toLowerCase(), each.toLowerCase()))
  const least = Math.min(...distances)
  const isClose = least <= 2 || least < name.length / 2
  const hint = isClose
    ? `did you mean ${names[distances.indexOf(least)]}?`
    : `there are ${names.join(', ')}`
  return `there is no setting ${name}; ${hint}`
}

/** Returns the edit distance between two strings (Levenshtein 1965). */
function editDistance(from: string, to: string): number {
  let row = Array.from({ length: to.length + 1 }, (_, column) => column)
  for (let i = 1; i <= from.length; i++) {
    const next = [i]
    for (let j = 1; j <= to.length; j++) {
      const replaced = (row[j - 1] as number) + (from[i - 1] === to[j - 1] ? 0 : 1)
      next.push(Math.min(replaced, (row[j] as number) + 1, (next[j - 1] as number) + 1))
    }
    row = next
  }
  return row[to.length] as number
}
