// npm run bench -- ad-soak [--minutes 60] [--rate 1000] [--scale 10] [--checkout DIR]
// Three ad nodes under traffic, with edits, a deploy and a crash. See test/bench/README.md.
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Client } from 'pg'
import { builtInDrive } from '../../apps/ad-server/src/demo/scenario/built-in.ts'
import { root } from '../processes/support/start-command.ts'
import { booksOf, Traffic } from './ad-money.ts'
import { type AdProcess, cleanUps, close, openStore, pathsOf, times } from './ad-nodes.ts'
import { percentile } from './harness/measure.ts'

const SLOPE_MAX_MB = 20
/** A crash loses about 50 ms of its node's ads. The rest allows for a main thread that waits for a core. */
const UNCHARGED_MAX_MS = 1_000

const option = (value: string) => ({ type: 'string', default: value }) as const
const { values: flags } = parseArgs({
  options: {
    minutes: option('60'),
    rate: option('1000'),
    scale: option('10'),
    checkout: option(root),
  },
})
const [minutes, rate, scale] = [Number(flags.minutes), Number(flags.rate), Number(flags.scale)]
if (!(minutes > 0 && rate >= 1 && scale >= 1))
  throw new Error('expected a positive length, rate and scale')
const lengthMs = 60_000 * minutes
/** A short run has shorter steps, so that it still makes each edit twice. */
const stepMs = Math.min(60_000, lengthMs / 15)
const catalog = times(scale, builtInDrive({ slotsPerDay: 1e11 }).scenario)
const campaignIds = catalog.campaigns.map(({ campaignId }) => campaignId)
const paths = pathsOf(catalog)
const traffic = new Traffic(paths, rate)
const logFile = join(tmpdir(), `troupe-ad-soak-${Date.now()}.log`)
/** Each has its latest process, and that one's heap samples. */
const nodes = [1, 2, 3].map((n) => ({
  name: `node-${n}`,
  ads: undefined as AdProcess | undefined,
  heaps: [] as { atMs: number; mb: number }[],
}))
type Node = (typeof nodes)[number]
const everStarted: AdProcess[] = []
const problems: string[] = []
let failedSteps = 0
let startedAt = performance.now()
const elapsedMs = () => performance.now() - startedAt
const until = (atMs: number) => sleep(Math.max(0, atMs - elapsedMs()))
const say = (line: string) =>
  console.log(`${(elapsedMs() / 60_000).toFixed(1).padStart(5)}  ${line}`)
const anyNode = () => [...traffic.live][Math.floor(Math.random() * traffic.live.size)]!

/** Counts and prints a failure or a timeout, and returns undefined for it. */
async function attempt<T>(what: string, work: () => Promise<T>, withinMs = 120_000) {
  const late = sleep(withinMs).then(() => Promise.reject(new Error('timed out')))
  try {
    return await Promise.race([late, work()])
  } catch (error) {
    failedSteps++
    say(`FAILED ${what}: ${String(error).slice(0, 400)}`)
    return undefined
  }
}

async function start(node: Node): Promise<void> {
  const ads = await store.start(node.name, resolve(flags.checkout), { AD_SERVE_PORT: '0' })
  everStarted.push(ads)
  Object.assign(node, { ads, heaps: [] })
  while (!(await fetch(`http://127.0.0.1:${ads.adPort}/readyz`)).ok) await sleep(100)
  traffic.live.add(ads)
  void ads.ended.then(
    ({ code }) => traffic.live.delete(ads) && problems.push(`${node.name} ended with ${code}`),
  )
}

async function restart(node: Node, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
  const drained = traffic.drain(node.ads!)
  if (signal === 'SIGTERM') await drained
  say(`${signal} to ${node.name}`)
  const ended = await attempt(`the end of ${node.name}`, () => node.ads!.stop(signal))
  if (signal === 'SIGTERM' && ended?.code !== 0) problems.push(`${node.name} did not stop cleanly`)
  await node.ads!.stop('SIGKILL')
  await attempt(`the start of ${node.name}`, () => start(node))
  if (traffic.live.has(node.ads!)) say(`${node.name} is ready`)
  else problems.push(`${node.name} did not restart`)
}

/** Between two samples, whose forced collections stall the main thread. */
async function deployAndCrash(): Promise<void> {
  const near = (share: number) => (Math.floor((share * lengthMs) / stepMs) + 0.5) * stepMs
  await until(near(0.1))
  for (const node of nodes) await restart(node, 'SIGTERM')
  await until(near(Math.max(0.2, (elapsedMs() + stepMs) / lengthMs)))
  await restart(nodes[0]!, 'SIGKILL')
}

async function edit(step: number): Promise<void> {
  const round = Math.floor(step / 7)
  const campaign = catalog.campaigns[round % catalog.campaigns.length]!
  const { siteId, pages } = catalog.sites[round % catalog.sites.length]!
  const [id, known] = [`soak-${round}`, `campaigns/${campaign.campaignId}`]
  const raise = (cpm: number) => cpm + 10_000 * (round + 1)
  const bid = {
    maxCpmMicros: raise(campaign.maxCpmMicros),
    cpmMicrosByHour: campaign.cpmMicrosByHour?.map(raise),
  }
  const creatives = campaign.creatives.map((each, i) => ({ ...each, creativeId: `${id}-${i}` }))
  const slots = pages[0]!.slots.map((slot, i) => ({ ...slot, slotId: `${id}-${i}` }))
  const page = { ...pages[0]!, url: `/${id}`, slots }
  const pagePath = `/v1/serve?site=${siteId}${slots.map(({ slotId }) => `&slot=${slotId}`).join('')}`
  const edits: [method: string, path: string, body?: object, then?: () => unknown][] = [
    ['PATCH', known, bid],
    ['POST', `${known}/pause`],
    ['POST', `${known}/resume`],
    [
      'POST',
      'campaigns',
      { ...campaign, ...bid, campaignId: id, creatives },
      () => campaignIds.push(id),
    ],
    ['DELETE', `campaigns/${id}`],
    ['POST', `sites/${siteId}/pages`, page, () => paths.push(pagePath)],
    ['DELETE', `sites/${siteId}/pages/%2F${id}`, {}, () => paths.pop()],
  ]
  const [method, path, body, then] = edits[step % 7]!
  // Also before an edit that fails, since it may have been applied.
  then?.()
  const reply = await anyNode().get(`/v1/admin/${path}`, method, body)
  const text = await reply.text()
  if (!reply.ok) throw new Error(`${method} ${path}: status ${reply.status}: ${text}`)
}

async function heapOf({ name, ads, heaps }: Node): Promise<string> {
  if (!traffic.live.has(ads!)) return `${name} is down`
  const mb = (await ads!.heapBytes()) / 1e6
  heaps.push({ atMs: elapsedMs(), mb })
  const [bytes = NaN, ...counts] = await ads!.metrics(
    ['heap_bytes', 'keys', 'entries', 'tombstones'].map((of) => `troupe_replicator_${of}`),
  )
  return [mb.toFixed(1), (bytes / 1e6).toFixed(1), ...counts].join(' ')
}

async function counters() {
  const wal = await attempt('the WAL position', () =>
    database.query(`select pg_current_wal_lsn() - '0/0' as bytes`),
  )
  const warnings = everStarted.reduce((sum, ads) => sum + ads.warnings.length, 0)
  return { ...traffic.counts, atMs: elapsedMs(), wal: Number(wal?.rows[0].bytes), warnings }
}

async function run(): Promise<void> {
  let last = await counters()
  for (let step = 0; (step + 1) * stepMs <= lengthMs + 1; step++) {
    await attempt('an edit', () => edit(step))
    await until((step + 1) * stepMs)
    const cells = []
    for (const node of nodes)
      cells.push(await attempt(`a sample of ${node.name}`, () => heapOf(node), 30_000))
    const now = await counters()
    const more = (field: keyof typeof now) => now[field] - last[field]
    cells.push(
      `${((1e3 * more('served')) / more('atMs')).toFixed(0)} served/s, ${more('noAd')} no ad, ${more('errors')} errors, ` +
        `${more('skipped')} skipped, WAL ${(more('wal') / more('atMs')).toFixed(0)} kB/s, ${more('warnings')} warnings`,
    )
    say(
      cells.map((cell) => cell ?? 'no sample').join(' | ') +
        (more('errors') > 0 ? ` | ${traffic.lastError}` : ''),
    )
    last = now
  }
}

/** The median slope between all pairs of samples, which a single auction or compaction does not move. */
function checkSlope({ name, heaps }: Node): void {
  const late = heaps.filter(({ atMs }) => atMs >= lengthMs / 2)
  const slopes = late.flatMap((a, i) =>
    late.slice(i + 1).map((b) => (3.6e6 * (b.mb - a.mb)) / (b.atMs - a.atMs)),
  )
  const slope = percentile(slopes, 0.5)
  say(
    `${name}: heap ${slope.toFixed(1)} MB/h over the last half (limit ${SLOPE_MAX_MB}, for 30 minutes or more)`,
  )
  if (minutes >= 30 && !(slope < SLOPE_MAX_MB)) problems.push(`the heap of ${name} is not level`)
}

async function checkMoney(triesMax: number): Promise<void> {
  const [node, nodeMicrosPerMs] = [anyNode(), traffic.counts.micros / elapsedMs() / nodes.length]
  await Promise.all([...traffic.live].map((ads) => traffic.drain(ads)))
  const { micros: served, errors, dearestMicros } = traffic.counts
  let books
  for (let tries = 0; tries < triesMax && (!books || books.charged !== books.reported); tries++) {
    await sleep(15_000)
    books = (await attempt('the books', () => booksOf(node, campaignIds))) ?? books
  }
  const { charged = NaN, reported = NaN, unattributed = NaN } = books ?? {}
  const [least, most] = [-errors * dearestMicros, Math.round(UNCHARGED_MAX_MS * nodeMicrosPerMs)]
  const shown = (micros: number) =>
    `${micros} (${(micros / nodeMicrosPerMs).toFixed(0)} ms of one node's spend)`
  say(`micros served ${served}, charged ${charged}, reported ${reported}`)
  say(
    `served minus charged: ${shown(served - charged)}; allowed: ${least} (${errors} failed requests) to ${shown(most)}`,
  )
  say(`reported without a creative or site: ${shown(unattributed)}`)
  if (served === 0) problems.push('no ad was served')
  if (charged !== reported) problems.push('the report differs from the charges')
  if (!(served - charged >= least && served - charged <= most))
    problems.push('the charges differ from the served prices')
}

let store: Awaited<ReturnType<typeof openStore>>
let database: Client
const interrupted = new Promise((_, reject) => {
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => reject(new Error(signal)))
  process.on('uncaughtException', reject)
})
try {
  store = await openStore(catalog, logFile)
  if (store.url === undefined) throw new Error('install PostgreSQL, or set POSTGRES_BIN')
  database = new Client(store.url).on('error', (error) => say(`PostgreSQL: ${error.message}`))
  await database.connect()
  cleanUps.push(() => database.end())
  await Promise.race([interrupted, Promise.all(nodes.map(start))])
  startedAt = performance.now()
  say(`${catalog.sites.length} sites, ${campaignIds.length} campaigns; the nodes log to ${logFile}`)
  say('minute, then for each node: heap MB, replicated MB, keys, entries, tombstones')
  const cause = await Promise.race([interrupted, Promise.all([run(), deployAndCrash()])]).then(
    () => '',
    String,
  )
  if (cause) problems.push(`cut short by ${cause}`)
  nodes.forEach(checkSlope)
  await checkMoney(cause ? 1 : 6)
} catch (error) {
  problems.push(String(error))
}
const { served, noAd, errors, skipped } = traffic.counts
say(
  `${served} served, ${noAd} no ad, ${errors} errors, ${skipped} skipped, ${failedSteps} failed steps`,
)
say(problems.length > 0 ? `FAILED: ${problems.join('; ')}` : 'passed')
const code = problems.length > 0 ? 1 : 0
// An interrupted deploy may start a node meanwhile.
while (cleanUps.length > 0) await close()
process.exit(code)
