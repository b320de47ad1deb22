import { show } from './matching.ts'

/** The details of a probe's failed expectation. */
export interface FailedExpectation {
  /** The path of the probe. */
  readonly who: string
  /** A description of the expected message. */
  readonly wanted: string
  /** The actual outcome, phrased to follow "but". */
  readonly instead: string
  /** The field differences, one per line. */
  readonly different?: readonly string[]
  /** The messages consumed earlier, oldest first. */
  readonly before: readonly unknown[]
  /** The messages not yet consumed. */
  readonly waiting: readonly unknown[]
  /** Recent actor failures, which may explain a missing message. */
  readonly failed?: readonly string[]
}

/** Formats a failure: the expected and actual messages, their differences, and earlier messages. */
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

/** Indents every line by two spaces. */
export function indented(text: string): string {
  return text.replace(/^/gm, '  ')
}

const SHOWN_MAX = 10
