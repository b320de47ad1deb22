import type { PageEvent } from '../page/page-event.ts'
import { INDEX_LINES } from './actor-rows.ts'
import { secondsText } from './figure-text.ts'
import { actorLines } from './summary-lines.ts'
import { noColours } from './terminal.ts'

/** Returns a listener that prints each step of `--tour` when it starts and when it ends, and then the verdict. */
export function tourPrinter(print: (line: string) => void): (event: PageEvent) => void {
  let [started, ended] = [0, 0]
  const printWrapped = (text: string): void => wrapped(text).forEach((line) => print(`  ${line}`))
  return ({ tour, summary, phase }) => {
    if (!tour.isAutomatic) return
    for (const [i, { title, does, state, saw, tookMs = 0 }] of tour.steps.entries()) {
      if (state !== 'waiting' && started === i) {
        if (started++ === 0)
          ['', ...actorLines(summary, noColours), '', ...INDEX_LINES].forEach(print)
        print(`\nStep ${i + 1} of ${tour.steps.length}: ${title}`)
        printWrapped(does)
      }
      if ((state === 'passed' || state === 'failed') && ended === i) {
        ended++
        for (const line of saw) printWrapped(`${state === 'passed' ? 'Saw' : 'FAILED'}: ${line}`)
        printWrapped(`Took ${secondsText(tookMs)}.`)
      }
    }
    if (phase !== 'over') return
    const passed = tour.steps.filter(({ state }) => state === 'passed').length
    const unfinished = tour.steps.some(({ state }) => state === 'failed')
      ? 'FAILED'
      : 'was interrupted'
    const verdict = passed === tour.steps.length ? 'passed' : unfinished
    print(`\nThe tour ${verdict}: ${passed} of ${tour.steps.length} steps showed what they should.`)
  }
}

/** Breaks a text between words, into lines of at most 76 characters. A longer word gets a line of its own. */
function wrapped(text: string): string[] {
  return text.match(/\S.{0,75}(?=\s|$)|\S+/g) ?? []
}
