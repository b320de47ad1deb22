import { HELP, parseArguments } from '../config.ts'
import { consoleDisplay, jsonDisplay, tourDisplay } from '../report/console-display.ts'
import { SHOW_CURSOR } from '../report/terminal.ts'
import { runAdServer } from './run-process.ts'

export async function runMain(): Promise<number> {
  // A closed pipe must not prevent a graceful shutdown.
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined)
  const asked = parseArguments(process.argv.slice(2))
  if (asked.type === 'Help') {
    process.stdout.write(HELP)
    return 0
  }
  if (asked.type === 'Refused') {
    process.stderr.write(`${asked.reason}\n`)
    return 2
  }
  const { config } = asked
  // The display hides the cursor, so show it again however the process ends.
  if (process.stdout.isTTY) process.on('exit', () => process.stdout.write(SHOW_CURSOR))
  const display = config.json
    ? jsonDisplay(printLine(process.stdout), printLine(process.stderr))
    : config.tour
      ? tourDisplay(printLine(process.stdout))
      : consoleDisplay(outputOf(process.stdout))
  return (await runAdServer(config, display, signalled())) ? 0 : 1
}

/**
 * Returns an `AbortSignal` that aborts on the first termination signal. A further Ctrl-C forces an exit. It is ignored
 * during the first second, because npm may deliver the first signal twice.
 */
function signalled(): AbortSignal {
  const controller = new AbortController()
  let firstAt = 0
  const stop = (signal: NodeJS.Signals): void => {
    const isImpatient = signal === 'SIGINT' && Date.now() - firstAt > IMPATIENT_AFTER_MS
    if (controller.signal.aborted && isImpatient) process.exit(130)
    if (!controller.signal.aborted) firstAt = Date.now()
    controller.abort()
  }
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, stop)
  // Stop when the output pipe closes (`npm start | head`).
  process.stdout.on('error', () => controller.abort())
  // When started by npm or npx, stop when the parent process exits, because npx's shell forwards no signals.
  const parent = process.ppid
  if (process.env['npm_command'])
    setInterval(() => hasParent(parent) || controller.abort(), 500).unref()
  return controller.signal
}

/**
 * Returns whether the parent process still runs. Also probes the pid, because on Windows `process.ppid` does not change
 * when the parent exits.
 */
function hasParent(pid: number): boolean {
  try {
    return process.ppid === pid && process.kill(pid, 0)
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ESRCH'
  }
}

function outputOf(stream: NodeJS.WriteStream): Parameters<typeof consoleDisplay>[0] {
  return {
    isTerminal: stream.isTTY && process.env['TERM'] !== 'dumb',
    hasColours: stream.isTTY && process.env['NO_COLOR'] === undefined,
    get columns() {
      return stream.columns || 80
    },
    get rows() {
      return stream.rows || 24
    },
    write: (text) => void stream.write(text),
  }
}

function printLine(stream: NodeJS.WriteStream): (line: string) => void {
  return (line) => void stream.write(`${line}\n`)
}

const IMPATIENT_AFTER_MS = 1_000
