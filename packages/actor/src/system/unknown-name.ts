import { ActorError } from '../errors.ts'

/** Refuses options that do not exist, with the error of the package that takes them. */
export function checkNames(
  options: object,
  known: object,
  Refusal: new (code: 'INVALID_SETTING', text: string) => Error = ActorError,
): void {
  for (const name in options) {
    if (!Object.hasOwn(known, name)) throw new Refusal('INVALID_SETTING', unknownName(name, known))
  }
}

/**
 * For a setting or an option that does not exist: the sentence that refuses it, with the one that was
 * probably meant. Ignored, it would leave a default where somebody wanted something else.
 */
export function unknownName(name: string, known: object): string {
  const names = Object.keys(known)
  const distances = names.map((each) => distance(name.toLowerCase(), each.toLowerCase()))
  const least = Math.min(...distances)
  const isClose = least <= Math.max(2, name.length / 2)
  const hint = isClose
    ? `did you mean ${names[distances.indexOf(least)]}?`
    : `there are ${names.join(', ')}`
  return `there is no setting ${name}; ${hint}`
}

/** How many letters have to be put in, left out or replaced to make `to` of `from` (Levenshtein 1965). */
function distance(from: string, to: string): number {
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
