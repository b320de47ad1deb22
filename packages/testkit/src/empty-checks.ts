/** Warns of a check that cannot fail, or of a fault that has no effect. */

/** Receives warnings about ineffective checks in a test app. Other kits print them. */
export interface EmptyCheckListener {
  readonly onEmptyCheck?: ((text: string) => void) | undefined
}

/** Reports `problem`, which should suggest a fix, with the test's source line if available. */
export function warnOfEmptyCheck(problem: string, listener?: EmptyCheckListener): void {
  const frames = new Error().stack?.split('\n') ?? []
  const caller = frames.find((line) => /:\d+:\d+\)?$/.test(line) && !LIBRARY.test(line))
  const text = caller === undefined ? problem : `${problem}\n${caller}`
  if (listener?.onEmptyCheck !== undefined) return listener.onEmptyCheck(text)
  if (printed.has(text)) return
  if (printed.size >= PRINTED_MAX) printed.clear()
  printed.add(text)
  globalThis.console.warn(`Warning in the test: ${text}`)
}

export const EMPTY_PARTITION =
  "the partition cuts no link; name the nodes of each side, as in partition(['a'], ['b', 'c'])"

/** The warnings already printed, so that further seeds do not repeat them. */
const printed = new Set<string>()
const PRINTED_MAX = 1_000
const LIBRARY = /\bnode:|node_modules|packages[\\/](?:actor|testkit|troupe)[\\/](?:src|dist)[\\/]/
