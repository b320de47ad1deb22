import { TestKitError } from '../errors.ts'

/** A filter that a test has given to `intercept`. */
export interface FilterUse {
  readonly text: string
  /** The stack frame of the call. */
  readonly line: string
  /** Whether it has matched, or the test has got its failure by awaiting it. */
  isUsed: boolean
}

/** Finds the filters of `intercept` that have held no message in any run of a test. */
export class FilterCoverage {
  readonly #unused = new Map<string, FilterUse>()
  readonly #usedTexts = new Set<string>()
  /** The lines whose filters have all matched in some run. A filter's text may differ by seed, as with a random id. */
  readonly #usedLines = new Set<string>()

  /** Records the filters of one run. */
  add(filters: readonly FilterUse[]): this {
    for (const [line, uses] of Map.groupBy(filters, (each) => each.line))
      if (uses.every(({ isUsed }) => isUsed)) this.#usedLines.add(line)
    for (const use of filters)
      if (use.isUsed) this.#usedTexts.add(use.text)
      else this.#unused.set(`${use.text}${use.line}`, use)
    return this
  }

  /** Returns the error for the first filter without a match. `where` names the runs, such as "any seed". */
  failure(where: string): Error | undefined {
    const unused = this.#unused
      .values()
      .find(({ text, line }) => !this.#usedTexts.has(text) && !this.#usedLines.has(line))
    if (unused === undefined) return undefined
    const text = `no message matched intercept(${unused.text}) in ${where}, so it held none. Correct the filter, call it before the message is sent, or delete it`
    return new TestKitError('EXPECTATION_FAILED', `${text}\n${unused.line}`.trimEnd())
  }
}
