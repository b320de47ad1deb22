import { once } from 'node:events'
import { TroupeError } from '../errors.ts'
import { appStack } from '../launcher/explain.ts'
import { launch, type LaunchEvent, type LaunchOptions, type LocalNode } from '../launcher/index.ts'
import { hasInspectFlag, inspectorPort } from '../launcher/inspect-flags.ts'
import { withNodeNames } from '../launcher/member-names.ts'
import { hasParent } from '../launcher/parent.ts'
import { printable, printableLines } from '../terminal.ts'

interface DevOptions {
  readonly nodes: number
  readonly port: number
  readonly data: string
  readonly store?: string
  readonly role?: readonly string[]
  readonly dotenv: boolean
  readonly inspect?: boolean
  readonly inspectPort?: number
  readonly verbose?: boolean
  readonly json?: boolean
}

interface LogRecord {
  readonly level: number
  readonly msg?: string
  readonly err?: { readonly stack?: string }
  readonly [field: string]: unknown
}

export async function dev(
  file: string,
  { json, verbose = false, data, store, dotenv, inspect, role, ...flags }: DevOptions,
): Promise<void> {
  const inspectPort = flags.inspectPort ?? defaultInspectPort(inspect)
  const options: LaunchOptions = {
    ...flags,
    ...(store === undefined ? { data } : { store }),
    ...(role !== undefined && { roles: holdersOf(role) }),
    ...(dotenv && { envFile: '.env' }),
    ...(inspectPort !== undefined && { inspectPort }),
  }
  const signal = stopSignal()
  let hasStarted = false
  const onEvent = (event: LaunchEvent): void => {
    const text = describe(event, hasStarted, verbose)
    hasStarted ||= event.event === 'ready'
    if (json && event.event !== 'log') console.log(printable(JSON.stringify(event)))
    else if (text !== undefined)
      console[json || event.event === 'error' ? 'error' : 'log'](printableLines(text))
  }
  try {
    const cluster = await launch(file, { ...options, watch: true, onEvent, signal })
    if (!signal.aborted) await once(signal, 'abort')
    await cluster.stop()
  } catch (error) {
    if (!signal.aborted) throw error
  }
}

function holdersOf(texts: readonly string[]): Record<string, number[]> {
  const holders = new Map<string, number[]>()
  for (const text of texts) {
    const [, role, nodes] = /^([^=]*)=((?:(?:node-)?\d+(?:, *|$))+)$/.exec(text) ?? []
    if (role === undefined || nodes === undefined) {
      const message = `--role takes a role and the numbers of its nodes, as in --role worker=2,3; got ${JSON.stringify(text)}`
      throw new TroupeError('INVALID_SETTING', message)
    }
    holders.set(role, [...(holders.get(role) ?? []), ...(nodes.match(/\d+/g) ?? []).map(Number)])
  }
  return Object.fromEntries(holders)
}

/**
 * Chooses the first node's debugger port. Debugging the `troupe dev` process implies `--inspect`, because the app's
 * code runs in the node processes.
 */
function defaultInspectPort(inspect = false): number | undefined {
  const own = inspectorPort()
  if (own === undefined && !hasInspectFlag()) return inspect ? INSPECT_PORT : undefined
  // If this process has an inspect flag but no debugger port, npm's process probably took port 9229.
  return (own ?? INSPECT_PORT) === INSPECT_PORT ? INSPECT_PORT + 1 : 0
}

function debuggerLines(nodes: readonly LocalNode[]): string[] {
  const ports = nodes.flatMap(({ name, inspectPort }) =>
    inspectPort === undefined ? [] : `127.0.0.1:${inspectPort} (${name})`,
  )
  if (ports.length > 0) return [`  Debugger   ${ports.join(', ')}`]
  // VS Code's auto attach skips scripts in node_modules, so suggest --inspect.
  return process.env['VSCODE_INSPECTOR_OPTIONS'] ? ['  Debugger   off; add --inspect'] : []
}

function stopSignal(): AbortSignal {
  const controller = new AbortController()
  const stop = (): void => {
    controller.abort()
    // Under npm, one Ctrl-C arrives twice, because npm forwards it too. So only a Ctrl-C after 500 ms forces the exit.
    setTimeout(() => process.on('SIGINT', () => process.exit(130)), 500).unref()
  }
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(name, stop)
  for (const output of [process.stdout, process.stderr])
    output.on('error', () => controller.abort())
  // The shell in which npm runs scripts does not forward signals, so stop when the parent process exits.
  const parent = process.ppid
  if (process.env['npm_command'])
    setInterval(() => hasParent(parent) || controller.abort(), 500).unref()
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
        ...event.nodes.map(({ name, url }) => `  ${name.padEnd(9)}  ${url}`),
        ...debuggerLines(event.nodes),
      ].join('\n')
    case 'error':
      return `${time} reload failed; the last good version keeps running\n${event.message}`
    case 'node':
      return `${time} ${event.node} ${event.message}`
    case 'log': {
      const text = readable(event, isVerbose)
      return text === undefined ? undefined : `${time} ${event.node} ${text}`
    }
  }
}

function readable(event: LaunchEvent & { event: 'log' }, isVerbose: boolean): string | undefined {
  const { line } = event
  if (!isVerbose && INSPECTOR_NOTICE.test(line)) return undefined
  try {
    if (!/^\{"level":\d/.test(line)) return line
    return recordText(JSON.parse(withNodeNames(event)) as LogRecord, isVerbose)
  } catch {
    return line
  }
}

function recordText(record: LogRecord, isVerbose: boolean): string | undefined {
  const { level, msg = '', err, time: _time, system: _system, ...fields } = record
  if (level < 40 && !isVerbose && isFromRuntime(fields)) return undefined
  // Hide the "link refused" logs during a partition, because an isolated node redials several times a second.
  if (!isVerbose && msg === 'link refused' && fields['reason'] === 'partition') return undefined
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
const INSPECT_PORT = 9_229
/** Notices that Node.js prints again for each new process, although the inspector ports stay the same. */
const INSPECTOR_NOTICE =
  /^(Debugger (listening|ending) on ws:|For help, see: https:\/\/nodejs\.org)/
