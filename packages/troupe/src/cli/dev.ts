import { once } from 'node:events'
import { appStack } from '../launcher/explain.ts'
import { launch, type LaunchEvent } from '../launcher/index.ts'

interface DevOptions {
  readonly nodes: number
  readonly port: number
  readonly data: string
  readonly verbose?: boolean
  readonly json?: boolean
}

export async function dev(
  file: string,
  { json, verbose = false, ...options }: DevOptions,
): Promise<void> {
  const signal = stopSignal()
  let hasStarted = false
  const onEvent = (event: LaunchEvent): void => {
    const text = describe(event, hasStarted, verbose)
    hasStarted ||= event.event === 'ready'
    if (json && event.event !== 'log') console.log(JSON.stringify(event))
    else if (text !== undefined) console[json || event.event === 'error' ? 'error' : 'log'](text)
  }
  try {
    const cluster = await launch(file, { ...options, watch: true, onEvent, signal })
    if (!signal.aborted) await once(signal, 'abort')
    await cluster.stop()
  } catch (error) {
    if (!signal.aborted) throw error
  }
}

function stopSignal(): AbortSignal {
  const controller = new AbortController()
  const stop = (): void => {
    controller.abort()
    // npm repeats a signal at once. A later Ctrl-C comes from the user, and means "now".
    setTimeout(() => process.on('SIGINT', () => process.exit(130)), 500).unref()
  }
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(name, stop)
  for (const output of [process.stdout, process.stderr])
    output.on('error', () => controller.abort())
  // The shell through which npm runs a command does not pass signals on.
  const parent = process.ppid
  if (process.env['npm_command'])
    setInterval(() => process.ppid === parent || controller.abort(), 500).unref()
  return controller.signal
}

function describe(event: LaunchEvent, hasStarted: boolean, isVerbose: boolean): string | undefined {
  const time = new Date().toTimeString().slice(0, 8)
  switch (event.event) {
    case 'ready':
      if (hasStarted) return `${time} reloaded`
      return [
        `Ready with ${event.nodes.length} node${event.nodes.length > 1 ? 's' : ''}. Save a file to reload; Ctrl-C stops.`,
        `  App        ${event.url}`,
        `  Dashboard  ${event.url}/_troupe/`,
      ].join('\n')
    case 'error':
      return `${time} reload failed; the last good version keeps running\n${event.message}`
    case 'node':
      return `${time} ${event.node} ${event.message}`
    case 'log': {
      const text = readable(event.line, isVerbose)
      return text === undefined ? undefined : `${time} ${event.node} ${text}`
    }
  }
}

/** A JSON log record as text. Other output stays as it is. */
function readable(line: string, isVerbose: boolean): string | undefined {
  let record: { level: number; msg?: string; err?: { stack?: string }; [field: string]: unknown }
  try {
    if (!/^\{"level":\d/.test(line)) return line
    record = JSON.parse(line) as typeof record
  } catch {
    return line
  }
  const { level, msg = '', err, time: _time, system: _system, ...fields } = record
  if (level < 40 && !isVerbose && isFromRuntime(fields)) return undefined
  const pairs = Object.entries(fields).map(([name, value]) => ` ${name}=${JSON.stringify(value)}`)
  const stack = err === undefined ? '' : `\n${appStack(err?.stack ?? JSON.stringify(err))}`
  return `${LEVELS[level / 10 - 1] ?? 'ERROR'} ${msg}${pairs.join('')}${stack}`
}

function isFromRuntime({ actor }: Record<string, unknown>): boolean {
  return (
    typeof actor === 'string' &&
    /^\/system\/(cluster|replicator|sharding|singleton)[^/]*$/.test(actor)
  )
}

const LEVELS = ['TRACE', 'DEBUG', 'INFO', 'WARN', 'ERROR']
