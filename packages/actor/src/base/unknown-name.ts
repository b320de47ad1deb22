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
