import type { Display } from '../launcher/run-process.ts'
import type { Drive } from '../scenario/traffic.ts'
import type { PageEvent } from '../page/page-event.ts'
import { rowLines } from './final-report.ts'
import { INDEX_LINES } from './actor-rows.ts'
import { actorLines, type Frame, summaryLine, summaryLines } from './summary-lines.ts'
import { colours, InPlace, noColours, type Screen } from './terminal.ts'
import { tourPrinter } from './tour-text.ts'

export interface Output extends Screen {
  readonly isTerminal: boolean
  readonly hasColours: boolean
}

/** Creates a display that redraws in place on a terminal. On other outputs, it prints a line every few seconds. */
export function consoleDisplay(output: Output): Display {
  return output.isTerminal ? inPlaceDisplay(output) : plainDisplay(output)
}

/** Creates a display that prints the tour's steps as they run, and none of the traffic's figures. */
export function tourDisplay(print: (line: string) => void): Display {
  return {
    prepared: (_, url) => print(`Troupe ad server: a tour in four steps. Live page: ${url}`),
    summary: tourPrinter(print),
    notice: () => undefined,
    finished: () => undefined,
  }
}

export function jsonDisplay(print: (line: string) => void, warn: (line: string) => void): Display {
  return {
    prepared: ({ remarks }, _, access) => [...remarks, access].forEach((line) => warn(line)),
    summary: tourPrinter(warn),
    notice: (text, at) => warn(`${at}  ${text}`),
    finished: (report) => print(JSON.stringify(report)),
  }
}

function inPlaceDisplay(output: Output): Display {
  const paint = output.hasColours ? colours : noColours
  const screen = new InPlace(output)
  let pageUrl = ''
  let links: readonly string[] = []
  return {
    prepared: (drive, url, access, shortLinks) => {
      pageUrl = url
      // The redrawn area truncates long lines. So on a narrow terminal, print the links above it, where they wrap.
      const areShort = shortLinks.every(({ length }) => length < output.columns)
      links = areShort ? shortLinks : []
      for (const line of linesAbout(drive)) output.write(`${paint('quiet', line)}\n`)
      if (!areShort) output.write(`${access}\n`)
    },
    summary: (event) => {
      const room = output.rows - 1
      const closing = event.phase === 'over' ? [] : [...links, ...tourHint(event)]
      screen.show(linesOf(event, pageUrl, paint, { room, links: closing }))
      if (event.phase !== 'over') return
      screen.end()
      output.write('Stopping the nodes...\n')
    },
    notice: () => undefined,
    finished: () => output.write('All nodes have left the cluster.\n'),
  }
}

function plainDisplay(output: Output): Display {
  const print = (line: string): void => output.write(`${line}\n`)
  let nextAt = FIRST_LINE_MS
  return {
    prepared: (drive, url, access) => {
      print(`Troupe ad server, ${drive.scenario.name}; live page at ${url}`)
      linesAbout(drive).forEach(print)
      print(access)
    },
    summary: (event) => {
      const { summary, elapsedMs, phase, timesOf } = event
      if (phase === 'over') {
        print('')
        linesOf(event, '', noColours).forEach(print)
      } else if (phase === 'running' && elapsedMs !== undefined && elapsedMs >= nextAt) {
        if (nextAt === FIRST_LINE_MS)
          ['', ...actorLines(summary, noColours), ...INDEX_LINES, ...tourHint(event), ''].forEach(
            print,
          )
        nextAt = (Math.floor(elapsedMs / LINE_EVERY_MS) + 1) * LINE_EVERY_MS
        print(summaryLine(summary, elapsedMs) + (timesOf === 'warming up' ? `  (${timesOf})` : ''))
      }
    },
    notice: (text, at) => print(`${at.padStart(5)}  ${text}`),
    finished: () => print('All nodes have left the cluster.'),
  }
}

function linesAbout({ scenario, rows, remarks }: Drive): string[] {
  // `--help` and the page credit the built-in scenario's data.
  const source = scenario.name === 'built-in' ? [] : [`Data: ${scenario.source}.`]
  return [...source, ...rowLines(rows), ...remarks]
}

function tourHint({ tour }: PageEvent): string[] {
  return tour.unavailable
    ? []
    : ['To see a partition and a crash, take the tour on the page, or run with --tour']
}

function linesOf(
  event: PageEvent,
  pageUrl: string,
  paint: typeof colours,
  layout?: Pick<Frame, 'links' | 'room'>,
): string[] {
  const { summary, title, elapsedMs, speed, notices, phase, timesOf } = event
  const hint = HINTS[phase]
  return summaryLines(
    summary,
    {
      title: `Troupe ad server   ${title}   ${pageUrl}`.trimEnd(),
      elapsedMs,
      speed,
      notices,
      timesOf,
      hint,
      ...layout,
    },
    paint,
  )
}

const HINTS = {
  starting: 'the nodes are starting',
  running: 'kill -9 a pid to see a failover; Ctrl-C stops the cluster',
  ending: 'stopping: waiting for open requests and replication',
  over: '',
} as const

const FIRST_LINE_MS = 1_000
const LINE_EVERY_MS = 5_000
