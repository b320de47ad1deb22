import { clusterError } from '../errors.ts'

/**
 * Matches the paths of actors whose messages use the large stream. In a pattern, `*` matches one name, and a final `**`
 * all descendants.
 */
export class LargeMessagePaths {
  readonly #patterns: readonly (readonly string[])[]

  /** Throws INVALID_SETTING for a pattern that could match no actor. */
  constructor(patterns: readonly string[]) {
    this.#patterns = patterns.map(parse)
  }

  get isEmpty(): boolean {
    return this.#patterns.length === 0
  }

  /** Tests a local path, such as `/user/bank`. */
  has(path: string): boolean {
    const names = path.split('/').slice(1)
    return this.#patterns.some((pattern) => matches(pattern, names))
  }
}

function matches(pattern: readonly string[], names: readonly string[]): boolean {
  const isOpen = pattern.at(-1) === '**'
  const fixed = isOpen ? pattern.slice(0, -1) : pattern
  if (isOpen ? names.length <= fixed.length : names.length !== fixed.length) return false
  return fixed.every((name, i) => name === '*' || name === names[i])
}

function parse(pattern: string): readonly string[] {
  const [root, ...names] = pattern.split('/')
  const isSound = names.every((name, i) => name !== '' && (name !== '**' || i === names.length - 1))
  if (root !== '' || names.length < 2 || !isSound) {
    throw clusterError(
      'INVALID_SETTING',
      `largeMessagePaths: expected a path like /user/reports or /user/reports/**, got ${JSON.stringify(pattern)}`,
    )
  }
  return names
}
