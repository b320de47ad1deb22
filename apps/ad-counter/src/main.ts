import type { NodeContext } from 'troupe'
import { announcement, closingLine, roundAccount } from './account.ts'
import { runAdCounter } from './ad-counter.ts'
import { startLocalNodes } from './cli/local-nodes.ts'
import { pageRoutes } from './cli/page.ts'
import { type AdCounterConfig, HELP, parseArguments } from './config.ts'
import { adCounterApp, publish } from './program.ts'
import { isAsPromised } from './report.ts'
import { namesOf, roundsOf } from './round.ts'
import { warningsOnly } from './warnings-only.ts'

// Ignore write errors, which occur when the output is piped to a command such as `head`.
for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined)
try {
  process.exitCode = await main()
} catch (error) {
  process.stderr.write(`ad-counter: ${(error as Error).message}\n`)
  process.exitCode = 1
}

async function main(): Promise<number> {
  const asked = parseArguments(process.argv.slice(2))
  switch (asked.type) {
    case 'Help':
      process.stdout.write(HELP)
      return 0
    case 'Refused':
      process.stderr.write(`${asked.reason}\n`)
      return 2
    case 'Run':
      return run(asked.config)
  }
}

async function run(config: AdCounterConfig): Promise<number> {
  const say = (text: string): void => void process.stdout.write(`${text}\n`)
  // Exit at once on a signal: the data is temporary, so no graceful shutdown is needed.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
    process.once(signal, () => process.exit(130))
  say(announcement(config))
  const rounds = roundsOf(config)
  const cluster = await startLocalNodes(adCounterApp(rounds), {
    count: config.nodes,
    port: config.serve ? config.port : 0,
    logger: warningsOnly((line) => void process.stderr.write(`${line}\n`)),
    routes: config.serve
      ? await pageRoutes(rounds[0], namesOf('device', config.clients))
      : (_, response) => response.writeHead(404).end(),
  })
  if (config.serve) {
    const [url] = cluster.urls
    await publish((cluster.nodes[0] as NodeContext).data, rounds[0])
    say(config.json ? JSON.stringify({ url }) : `Open ${url} in a browser. Press Ctrl-C to stop.`)
    return 0
  }
  try {
    const report = await runAdCounter(cluster, config, (round) =>
      say(`\n${roundAccount(round, config.nodes)}`),
    )
    say(`\n${closingLine(report)}`)
    if (config.json) say(JSON.stringify(report))
    return isAsPromised(report) ? 0 : 1
  } finally {
    await cluster.stop()
  }
}
