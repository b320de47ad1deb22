/** Warns of a check that cannot fail, or of a fault that has no effect. */

/** Receives warnings about ineffective checks in a test app. Other kits print them. */
export interface EmptyCheckListener {
  readonly onEmptyCheck?: ((text: string) => void) | undefined
}

/** Reports `problem`, which should suggest a fix, with the test's source line if available. */
export function warnOfEmptyCheck(problem: string, listener?: EmptyCheckListener): void {
  const caller = testLine(new Error())
  const text = caller === undefined ? problem : `${problem}\n${caller}`
  if (listener?.onEmptyCheck !== undefined) return listener.onEmptyCheck(text)
  if (printed.has(text)) return
  if (printed.size >= PRINTED_MAX) printed.clear()
  printed.add(text)
  globalThis.console.warn(`Warning in the test: ${text}`)
}

/** Returns the first frame of the error's stack that is outside the libraries. */
export function testLine({ stack }: Error): string | undefined {
  return stack?.split('\n').find((line) => FRAME.test(line) && !LIBRARY.test(line))
}

export const EMPTY_PARTITION =
  "the partition cuts no link; name the nodes of each side, as in partition(['a'], ['b', 'c'])"

/** The warnings already printed, so that further seeds do not repeat them. */
const printed = new Set<string>()
const PRINTED_MAX = 1_000
const FRAME = /^\s+at .*:\d+:\d+\)?$/
const LIBRARY = /\bnode:|node_modules|packages[\\/](?:actor|testkit|troupe)[\\/](?:src|dist)[\\/]/
