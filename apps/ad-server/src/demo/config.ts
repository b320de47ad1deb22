import { parseArgs } from 'node:util'
import { SOURCE } from './scenario/figures.ts'

export interface Config {
  readonly nodes: number
  /**
   * The first of `2 * nodes` consecutive ports. Each node takes an HTTP port and then a cluster port. Default: any free
   * ports.
   */
  readonly basePort: number | undefined
  readonly pagePort: number
  /** The flag that has set `pagePort`. Without one, the next free port is used if the default port is busy. */
  readonly pagePortFlag: '--port' | '--page-port' | undefined
  /** The nodes' data folder. Default: a temporary folder, removed at exit. */
  readonly dataFolder: string | undefined
  /** A folder of recordings to replay instead of the built-in scenario. */
  readonly replayFolder: string | undefined
  /** A JSON or YAML catalog, instead of the built-in scenario. */
  readonly catalogFile: string | undefined
  readonly adminToken: string | undefined
  /** Page views per second at the mean traffic volume. */
  readonly rate: number
  /** The ratio of scenario time to real time. */
  readonly speed: number
  /** How long the load lasts. Default: until interrupted. */
  readonly forMs: number | undefined
  /** Whether standard output gets only a final line of JSON with all figures. */
  readonly json: boolean
  /** Whether to kill and restart a random node every few seconds. */
  readonly kill: boolean
  /** Whether to run the tour's steps, and then stop. */
  readonly tour: boolean
  readonly seed: number
}

export type Asked =
  | { readonly type: 'Run'; readonly config: Config }
  | { readonly type: 'Help' }
  | { readonly type: 'Refused'; readonly reason: string }

export function parseArguments(args: readonly string[]): Asked {
  const options = optionsOf(args)
  if (typeof options === 'string') return refused(options)
  if (options.has('help')) return { type: 'Help' }
  const faults: string[] = []
  const read = <Default>(name: string, otherwise: Default, parse: Parse): number | Default => {
    const text = options.get(name)
    if (text === undefined) return otherwise
    const value = parse(text)
    if (typeof value === 'number') return value
    faults.push(`--${name} ${value}, got "${text}"`)
    return otherwise
  }
  const port = read('port', undefined, whole(1, 65_535))
  const isPageFirst = port !== undefined && !options.has('page-port')
  const config: Config = {
    nodes: read('nodes', DEFAULTS.nodes, whole(1, NODES_MAX)),
    basePort: isPageFirst ? port + 1 : port,
    pagePort: read('page-port', port ?? DEFAULTS.pagePort, whole(0, 65_535)),
    pagePortFlag: options.has('page-port') ? '--page-port' : isPageFirst ? '--port' : undefined,
    dataFolder: folderOf(options, 'data', faults),
    replayFolder: folderOf(options, 'replay', faults),
    catalogFile: options.get('catalog'),
    adminToken: options.get('admin-token'),
    rate: read('rate', DEFAULTS.rate, number(0, RATE_MAX)),
    speed: read('speed', DEFAULTS.speed, number(SPEED_MIN, SPEED_MAX)),
    forMs: read('for', undefined, duration),
    json: options.has('json'),
    kill: options.has('kill'),
    tour: options.has('tour'),
    seed: read('seed', DEFAULTS.seed, whole(0, Number.MAX_SAFE_INTEGER)),
  }
  if (config.basePort !== undefined && config.basePort + 2 * config.nodes - 1 > 65_535)
    faults.push(
      `--port needs ${2 * config.nodes + Number(isPageFirst)} ports in a row below 65536, got "${port}"`,
    )
  if (config.kill && config.nodes < 2)
    faults.push('--kill needs --nodes 2 or more, so that another node can serve')
  const obstacle = config.tour && tourObstacle(config)
  if (obstacle) faults.push(obstacle)
  if (config.tour && config.forMs !== undefined)
    faults.push('--tour stops after its last step, so leave out --for')
  if (config.catalogFile !== undefined && config.replayFolder !== undefined)
    faults.push('--catalog and --replay both define the campaigns; choose one')
  if (config.adminToken !== undefined && !/^[!-~]([ -~]*[!-~])?$/.test(config.adminToken))
    faults.push('--admin-token must be printable ASCII, and not empty')
  const [fault] = faults
  return fault === undefined ? { type: 'Run', config } : refused(fault)
}

/** Returns why the tour cannot run with these flags, if it cannot. It needs no token, so it pauses no user's campaign. */
export function tourObstacle({
  nodes,
  kill,
  catalogFile,
  replayFolder,
}: Config): string | undefined {
  if (catalogFile !== undefined || replayFolder !== undefined)
    return 'the tour pauses a campaign, so it runs only on the built-in scenario; leave out --catalog and --replay'
  if (nodes < 3)
    return 'the tour needs --nodes 3 or more, so that a majority remains when a node is cut off'
  return kill ? 'the tour injects its own faults; leave out --kill' : undefined
}

const DEFAULTS = { nodes: 3, pagePort: 8080, rate: 100, speed: 60, seed: 1 }
const NODES_MAX = 9
const RATE_MAX = 100_000
const SPEED_MIN = 0.1
const SPEED_MAX = 10_000

export const HELP: string = `Starts an ad server on a cluster of real processes, sends it traffic, and shows what happens.

  troupe-ad-server [flags]        (in a checkout: npm start -- [flags])
  troupe-ad-server node --help    one production node, without simulated traffic

  --tour          show a partition, its healing, an auction and a crash, then stop; exits with 1 if a step fails
  --rate N        page views a second, 0 for none (default ${DEFAULTS.rate})
  --speed N       scenario time runs N times as fast: at 60 a day lasts 24 minutes (default ${DEFAULTS.speed})
  --for TIME      stop after this long, as in 500ms, 20s or 5m (default: until Ctrl-C)
  --kill          kill a random node every few seconds and start it again
  --replay DIR    traffic, bids and click rates from recordings in DIR, instead of the built-in scenario
  --catalog FILE  campaigns and sites from JSON or YAML, instead of the built-in scenario
  --admin-token T the token of /v1/admin, 16+ characters (default: generated and printed)
  --data DIR      keep the nodes' data in DIR (default: a temporary folder, removed at the end)
  --nodes N       how many nodes, 1 to ${NODES_MAX} (default ${DEFAULTS.nodes})
  --port N        the live page is at http://127.0.0.1:N/, and each node takes two of the next ports
                  (default: any free ports for the nodes)
  --page-port N   the page's port (default ${DEFAULTS.pagePort}, or the next free one); the nodes then begin at --port
  --json          print one JSON object with all figures as the last line, and nothing else
  --seed N        the random seed of the visitors (default ${DEFAULTS.seed})
  --help          this text

The built-in scenario's data:
  ${SOURCE.replaceAll('; ', '\n  ')}
`

const FLAGS = {
  rate: { type: 'string' },
  speed: { type: 'string' },
  for: { type: 'string' },
  kill: { type: 'boolean' },
  tour: { type: 'boolean' },
  replay: { type: 'string' },
  catalog: { type: 'string' },
  'admin-token': { type: 'string' },
  data: { type: 'string' },
  nodes: { type: 'string' },
  port: { type: 'string' },
  'page-port': { type: 'string' },
  json: { type: 'boolean' },
  seed: { type: 'string' },
  help: { type: 'boolean', short: 'h' },
} as const

/** Returns each given flag's value ('' for a switch), or an error message. */
function optionsOf(args: readonly string[]): Map<string, string> | string {
  const { tokens } = parseArgs({ args: [...args], options: FLAGS, strict: false, tokens: true })
  const options = new Map<string, string>()
  for (const token of tokens) {
    if (token.kind === 'positional')
      return [...options.keys()].at(-1) === 'admin-token'
        ? 'the word after the admin token is not a flag; put a token with spaces in quotes'
        : `"${token.value}" is not a flag`
    if (token.kind === 'option-terminator') continue
    const { name, rawName, value } = token
    if (!Object.hasOwn(FLAGS, name)) return `${rawName} is not a flag`
    const takesValue = FLAGS[name as keyof typeof FLAGS].type === 'string'
    // In `--data --kill`, do not take the second flag as the first one's value.
    const isMissing = value === undefined || (!token.inlineValue && value.startsWith('--'))
    if (takesValue && isMissing) return `${rawName} needs a value`
    if (!takesValue && value !== undefined) return `${rawName} takes no value`
    if (options.has(name)) return `${rawName} is given twice`
    options.set(name, value ?? '')
  }
  return options
}

function folderOf(
  options: Map<string, string>,
  name: string,
  faults: string[],
): string | undefined {
  const folder = options.get(name)
  if (folder === '') faults.push(`--${name} must name a folder, got ""`)
  // The message omits the URL, which may hold a password.
  if (folder?.includes('://')) faults.push(`--${name} must name a folder, not a URL`)
  return folder
}

type Parse = (text: string) => number | string

function whole(min: number, max: number): Parse {
  return (text) => {
    const value = /^\d+$/.test(text) ? Number(text) : NaN
    return value >= min && value <= max ? value : `must be a whole number from ${min} to ${max}`
  }
}

function number(min: number, max: number): Parse {
  return (text) => {
    const value = /^\d+(\.\d+)?$/.test(text) ? Number(text) : NaN
    return value >= min && value <= max ? value : `must be a number from ${min} to ${max}`
  }
}

function duration(text: string): number | string {
  const [, figure, unit] = /^(\d+(?:\.\d+)?)(ms|s|m|h)$/.exec(text) ?? []
  const ms = Number(figure) * { ms: 1, s: 1_000, m: 60_000, h: 3_600_000 }[unit ?? 's']!
  return ms >= 1 && ms <= FOR_MAX_MS ? ms : 'must be a time such as 500ms, 20s or 5m'
}

const FOR_MAX_MS = 24 * 3_600_000

function refused(reason: string): Asked {
  return { type: 'Refused', reason: `${reason}; --help lists all flags` }
}
