import { show } from './matching.ts'

/** What a failed expectation of a probe tells. */
export interface FailedExpectation {
  /** The path of the probe. */
  readonly who: string
  /** What should have come. */
  readonly wanted: string
  /** What came instead, as the end of "but …". */
  readonly instead: string
  /** Lines of the comparison, if there is something to compare. */
  readonly different?: readonly string[]
  /** All that was taken out before, oldest first. */
  readonly before: readonly unknown[]
  /** All that has come and was not looked at yet. */
  readonly waiting: readonly unknown[]
  /** Who has failed meanwhile, perhaps instead of sending what was expected. */
  readonly failed?: readonly string[]
}

/** The text of a failure: what was expected, what came, where they differ, and what came before. */
export function expectationText(failed: FailedExpectation): string {
  const { who, wanted, instead, different = [], before, waiting, failed: actors = [] } = failed
  const left = before.length - SHOWN_MAX
  return [
    `${who} expected ${wanted}${wanted.includes('\n') ? '\nbut' : ', but'} ${instead}`,
    ...section('different:', different),
    ...(before.length === 0
      ? ['no earlier messages']
      : section('earlier messages, oldest first:', [
          ...(left > 0 ? [`(${left} earlier ones)`] : []),
          ...before.slice(-SHOWN_MAX).map(show),
        ])),
    ...section('still waiting:', [
      ...waiting.slice(0, SHOWN_MAX).map(show),
      ...(waiting.length > SHOWN_MAX ? [`(${waiting.length - SHOWN_MAX} more)`] : []),
    ]),
    ...section('actors that have failed:', actors),
  ].join('\n')
}

export function section(title: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : [title, ...lines.map(indented)]
}

/** By two, also where a value takes several lines. */
export function indented(text: string): string {
  return text.replace(/^/gm, '  ')
}

const SHOWN_MAX = 10
