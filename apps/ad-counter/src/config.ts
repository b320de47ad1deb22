export interface AdCounterConfig {
  readonly ads: number
  readonly clients: number
  /** The view count at which an ad is withdrawn. */
  readonly limit: number
  /** View requests in each of the two rounds. */
  readonly requests: number
  readonly nodes: number
  readonly pauseMs: number
  readonly seed: number
  readonly json: boolean
  readonly serve: boolean
  readonly port: number
}

export const defaultConfig: AdCounterConfig = {
  ads: 5,
  clients: 5,
  limit: 5,
  requests: 50,
  nodes: 3,
  pauseMs: 10,
  seed: 1,
  json: false,
  serve: false,
  port: 7080,
}

export type Asked =
  | { readonly type: 'Run'; readonly config: AdCounterConfig }
  | { readonly type: 'Help' }
  | { readonly type: 'Refused'; readonly reason: string }

export function parseArguments(args: readonly string[]): Asked {
  let config = defaultConfig
  for (let at = 0; at < args.length; at++) {
    const arg = args[at] ?? ''
    const [flag = '', attached] = arg.split('=', 2)
    if (flag === '--help' || flag === '-h') return { type: 'Help' }
    if (arg === '--json') config = { ...config, json: true }
    else if (arg === '--serve') config = { ...config, serve: true }
    else {
      const bounds = NUMBERS.get(flag)
      if (bounds === undefined) return refused(`Unknown argument ${arg}; see --help.`)
      const text = attached ?? args[++at]
      const value = Number(text)
      const { name, min, max } = bounds
      if (
        text === undefined ||
        text.trim() === '' ||
        !Number.isInteger(value) ||
        value < min ||
        value > max
      ) {
        const got = text === undefined ? 'nothing' : text
        return refused(`${flag} takes a whole number from ${min} to ${max}, got ${got}.`)
      }
      config = { ...config, [name]: value }
    }
  }
  if (config.serve && (config.ads > 100 || config.clients > 50))
    return refused('--serve shows at most 100 ads and 50 clients.')
  return { type: 'Run', config }
}

function refused(reason: string): Asked {
  return { type: 'Refused', reason }
}

interface Bounds {
  readonly name: Exclude<keyof AdCounterConfig, 'json' | 'serve'>
  readonly min: number
  readonly max: number
}

const NUMBERS: ReadonlyMap<string, Bounds> = new Map([
  ['--ads', { name: 'ads', min: 1, max: 1_000 }],
  ['--clients', { name: 'clients', min: 1, max: 1_000 }],
  ['--limit', { name: 'limit', min: 1, max: 1_000_000 }],
  ['--requests', { name: 'requests', min: 1, max: 100_000 }],
  ['--nodes', { name: 'nodes', min: 1, max: 15 }],
  ['--pause', { name: 'pauseMs', min: 0, max: 10_000 }],
  ['--port', { name: 'port', min: 0, max: 65_535 }],
  ['--seed', { name: 'seed', min: 0, max: 2 ** 32 - 1 }],
])

export const HELP: string = `npm run ad-counter -- [flags]

Counts ad views from WebSocket clients on a local cluster, in two rounds: with all
clients online, then with some that go offline and sync when they reconnect.

  --ads N        ads (default ${defaultConfig.ads})
  --clients N    clients that show them (default ${defaultConfig.clients})
  --limit N      views after which an ad is withdrawn (default ${defaultConfig.limit})
  --requests N   view requests in each round (default ${defaultConfig.requests})
  --nodes N      nodes of the cluster, in this process (default ${defaultConfig.nodes})
  --pause MS     milliseconds between requests (default ${defaultConfig.pauseMs})
  --seed N       random seed for requests and offline clients (default ${defaultConfig.seed})
  --serve        serve a page with one device per client, instead of the rounds
  --port N       port of that page; 0 for any (default ${defaultConfig.port})
  --json         print the result as JSON on the last line
  --help         this text
`
