import type { Display } from '../launcher/run-process.ts'
import type { Drive } from '../scenario/traffic.ts'
import type { PageEvent } from '../page/page-event.ts'
import { rowLines } from './final-report.ts'
import { type Frame, summaryLine, summaryLines } from './summary-lines.ts'
import { colours, InPlace, noColours, type Screen } from './terminal.ts'

export interface Output extends Screen {
  readonly isTerminal: boolean
  readonly hasColours: boolean
}

/** Creates a display that redraws in place on a terminal. On other outputs, it prints a line every few seconds. */
export function consoleDisplay(output: Output): Display {
  return output.isTerminal ? inPlaceDisplay(output) : plainDisplay(output)
}

export function jsonDisplay(print: (line: string) => void, warn: (line: string) => void): Display {
  return {
    prepared: ({ remarks }, _, access) => [...remarks, access].forEach((line) => warn(line)),
    summary: () => undefined,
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
      links = shortLinks
      for (const line of linesAbout(drive)) output.write(`${paint('quiet', line)}\n`)
      // Print the admin API details outside the redrawn area, so that they wrap instead of being truncated.
      output.write(`${paint('quiet', access)}\n`)
    },
    summary: (event) => {
      const room = output.rows - 1
      screen.show(
        linesOf(event, pageUrl, paint, event.phase === 'over' ? { room } : { room, links }),
      )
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
  let pageUrl = ''
  let nextAt = FIRST_LINE_MS
  return {
    prepared: (drive, url, access) => {
      pageUrl = url
      print(`Troupe ad server, ${drive.scenario.name}; live page at ${url}`)
      linesAbout(drive).forEach(print)
      print(access)
    },
    summary: (event) => {
      const { summary, elapsedMs, phase, timesOf } = event
      if (phase === 'over') {
        print('')
        linesOf(event, pageUrl, noColours).forEach(print)
      } else if (phase === 'running' && elapsedMs !== undefined && elapsedMs >= nextAt) {
        nextAt = (Math.floor(elapsedMs / LINE_EVERY_MS) + 1) * LINE_EVERY_MS
        print(summaryLine(summary, elapsedMs) + (timesOf === 'warming up' ? `  (${timesOf})` : ''))
      }
    },
    notice: (text, at) => print(`${at.padStart(5)}  ${text}`),
    finished: () => print('All nodes have left the cluster.'),
  }
}

function linesAbout({ scenario, rows, remarks }: Drive): string[] {
  return [`Data: ${scenario.source}.`, ...rowLines(rows), ...remarks]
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
      title: `Troupe ad server   ${title}   ${pageUrl}`,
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
