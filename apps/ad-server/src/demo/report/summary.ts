import type { AuctionRecord } from '../../actors/auctioneer/campaign-offers.ts'
import type { LoadFigures } from '../load/load-tally.ts'
import { type HistogramSnapshot, LatencyHistogram } from '../../latency-histogram.ts'
import type { NodeStats } from '../../admin/node-stats.ts'

export interface Observation {
  /** The observation's monotonic time. */
  readonly nowMs: number
  readonly scenarioNowMs: number
  readonly nodes: readonly ObservedNode[]
  readonly load?: LoadFigures
}

export interface ObservedNode {
  readonly name: string
  readonly phase: string
  readonly starts: number
  readonly pid?: number | undefined
  readonly shards?: number
  /** The ids of the sharded actors that run on the node. */
  readonly auctioneers: readonly string[]
  readonly campaigns: readonly string[]
  readonly httpPort: number
  readonly stats?: NodeStats | undefined
  /** Whether `stats` is outdated, because the node does not reply. */
  readonly isStale?: boolean
  readonly earlier?: Counted
  readonly errors?: NodeErrors
}

/** The errors logged by a node, across restarts. */
export interface NodeErrors {
  readonly count: number
  readonly latest: string
  /** The monotonic time of the latest error. */
  readonly atMs: number
}

type Counted = Pick<NodeStats, 'decisionMs' | 'dropped' | 'gossipBytes' | 'indexWrites'>

/** The figures of a run, as plain data for the dashboard and reports. */
export interface Summary {
  readonly scenarioNowMs: number
  readonly nodes: readonly NodeSummary[]
  readonly nodesUp: number
  readonly restarts: number
  /** Page views per second. */
  readonly requestsPerSecond: number
  readonly requests: number
  readonly served: number
  /** The outcomes of the requests that have ended in the period of the rates. `ended` includes the failures. */
  readonly recent: { readonly ended: number; readonly served: number; readonly noContent: Counts }
  readonly ads: number
  readonly impressions: number
  readonly clicks: number
  readonly skipped: number
  readonly unanswered: number
  readonly noContent: Counts
  readonly httpErrors: Counts
  readonly nodeErrors: number
  readonly retries: Counts
  readonly decisionMs: Quantiles
  readonly httpMs: Quantiles
  readonly campaigns: readonly CampaignSummary[]
  readonly spendMicros: number
  readonly budgetMicros: number
  readonly latestAuction: (AuctionRecord & { readonly node: string }) | undefined
  readonly indexWrites: NodeStats['indexWrites']
  /** Whether all nodes are up and hold the same replicated data. */
  readonly replicasAgree: boolean
  /** The age of the oldest replicated change that some node has not acknowledged. Unknown unless all are up. */
  readonly replicationLagMs: number | undefined
  readonly dropped: Counts
  readonly gossipBytes: number
  readonly gossipBytesPerSecond: number
}

export type Counts = Readonly<Record<string, number>>

export interface NodeSummary {
  readonly name: string
  readonly phase: string
  /** Whether the node has replied to the latest poll. Otherwise its figures are unknown. */
  readonly isKnown: boolean
  readonly pid: number | undefined
  readonly httpPort: number
  readonly restarts: number
  readonly requestsPerSecond: number
  readonly decisionMs: Quantiles
  readonly indexEntries: number
  /** The page shows neither `shards` nor `heapBytes`, but a script may read them from `/events`. */
  readonly shards: number
  readonly heapBytes: number
  readonly indexEntriesByCampaign: Counts
  readonly auctioneers: readonly string[]
  readonly campaigns: readonly string[]
  readonly errors: NodeErrors | undefined
}

interface CampaignSummary {
  readonly campaignId: string
  readonly advertiserId: string
  readonly spentMicros: number
  readonly budgetMicros: number
}

export interface Quantiles {
  readonly p50: number
  readonly p99: number
  readonly p999: number
}

/** Turns observations into summaries. In 'recent' mode, rates cover the last two seconds and latencies the last ten. */
export class Summaries {
  readonly #isOfWholeRun: boolean
  readonly #recent: Observation[] = []

  constructor(span: 'recent' | 'whole run' = 'recent') {
    this.#isOfWholeRun = span === 'whole run'
  }

  observe(observation: Observation): Summary {
    const recent = this.#recent
    if (!this.#isOfWholeRun || recent.length === 0) recent.push(observation)
    while (recent.length > 2 && ageOf(recent[1], observation) >= TIMES_MS) recent.shift()
    const oldest = recent[0] ?? observation
    const forRates = this.#isOfWholeRun
      ? oldest
      : (recent.findLast((each) => ageOf(each, observation) >= RATES_MS) ?? oldest)
    // The first observation has no earlier one to compare with, so use all of its latencies.
    return summaryOf(observation, forRates, oldest === observation ? undefined : oldest)
  }
}

function ageOf(earlier: Observation | undefined, now: Observation): number {
  return now.nowMs - (earlier?.nowMs ?? now.nowMs)
}

/**
 * Summarizes the observation `now`. Rates are measured since the observation `before`, and latencies since the
 * observation `beforeThat`. Without `beforeThat`, all latencies count.
 */
function summaryOf(
  now: Observation,
  before: Observation,
  beforeThat: Observation | undefined,
): Summary {
  const { load } = now
  const seconds = Math.max(0.001, (now.nowMs - before.nowMs) / 1_000)
  const all = countedBy(now)
  const campaigns = campaignsOf(now)
  const gossipBytes = sumOf(all, (stats) => stats.gossipBytes)
  const gossipBefore = sumOf(countedBy(before), (stats) => stats.gossipBytes)
  return {
    scenarioNowMs: now.scenarioNowMs,
    nodes: now.nodes.map((node) => nodeSummaryOf(node, now, before, beforeThat, seconds)),
    nodesUp: now.nodes.filter(({ phase }) => phase === 'up').length,
    restarts: sumOf(now.nodes, ({ starts }) => Math.max(0, starts - 1)),
    requestsPerSecond: ((load?.requests ?? 0) - (before.load?.requests ?? 0)) / seconds,
    requests: load?.requests ?? 0,
    served: load?.served ?? 0,
    recent: outcomesSince(before === now ? undefined : before.load, load),
    ads: load?.ads ?? 0,
    impressions: load?.impressions ?? 0,
    clicks: load?.clicks ?? 0,
    skipped: load?.skipped ?? 0,
    unanswered: load?.unanswered ?? 0,
    noContent: load?.noContent ?? {},
    httpErrors: load?.httpErrors ?? {},
    nodeErrors: sumOf(now.nodes, ({ errors }) => errors?.count ?? 0),
    retries: load?.retries ?? {},
    decisionMs: quantilesOf(
      all.map((counted) => counted.decisionMs),
      (beforeThat === undefined ? [] : countedBy(beforeThat)).map((counted) => counted.decisionMs),
    ),
    httpMs: quantilesOf([load?.httpMs ?? []], [beforeThat?.load?.httpMs ?? []]),
    campaigns,
    spendMicros: sumOf(campaigns, ({ spentMicros }) => spentMicros),
    budgetMicros: sumOf(campaigns, ({ budgetMicros }) => budgetMicros),
    latestAuction: now.nodes
      .flatMap(({ name, stats }) =>
        stats?.latestAuction ? { ...stats.latestAuction, node: name } : [],
      )
      .toSorted((a, b) => b.wallMs - a.wallMs)[0],
    indexWrites: {
      local: sumOf(all, ({ indexWrites }) => indexWrites.local),
      majority: sumOf(all, ({ indexWrites }) => indexWrites.majority),
    },
    replicasAgree: doReplicasAgree(now.nodes),
    replicationLagMs: areAllUp(now.nodes)
      ? Math.max(...now.nodes.map(({ stats }) => stats?.replicationLagMs ?? 0))
      : undefined,
    dropped: addedUp(all.map((stats) => stats.dropped)),
    gossipBytes,
    gossipBytesPerSecond: Math.max(0, gossipBytes - gossipBefore) / seconds,
  }
}

function outcomesSince(
  before: LoadFigures | undefined,
  now: LoadFigures | undefined,
): Summary['recent'] {
  const served = (now?.served ?? 0) - (before?.served ?? 0)
  const failed = totalOf(now?.httpErrors ?? {}) - totalOf(before?.httpErrors ?? {})
  const noContent = Object.fromEntries(
    Object.entries(now?.noContent ?? {})
      .map(([reason, count]) => [reason, count - (before?.noContent[reason] ?? 0)] as const)
      .filter(([, count]) => count > 0),
  )
  return { ended: served + failed + totalOf(noContent), served, noContent }
}

function nodeSummaryOf(
  node: ObservedNode,
  { nowMs }: Observation,
  before: Observation,
  beforeThat: Observation | undefined,
  seconds: number,
): NodeSummary {
  const { stats, phase, errors } = node
  const isFailing = phase === 'up' && errors !== undefined && nowMs - errors.atMs < FAILING_MS
  const requestsBefore = sameProcess(node, before)?.requests ?? 0
  const timesBefore = sameProcess(node, beforeThat)?.decisionMs ?? []
  return {
    name: node.name,
    phase: isFailing ? 'failing' : phase,
    isKnown: stats !== undefined && !node.isStale,
    pid: node.pid,
    httpPort: node.httpPort,
    restarts: Math.max(0, node.starts - 1),
    requestsPerSecond: ((stats?.requests ?? 0) - requestsBefore) / seconds,
    decisionMs: quantilesOf([stats?.decisionMs ?? []], [timesBefore]),
    indexEntries: stats?.indexEntries ?? 0,
    shards: node.shards ?? 0,
    heapBytes: stats?.heapBytes ?? 0,
    indexEntriesByCampaign: stats?.indexEntriesByCampaign ?? {},
    auctioneers: node.auctioneers,
    campaigns: node.campaigns,
    errors,
  }
}

/**
 * Returns the node's statistics from the earlier observation (`then`), or undefined if the node has restarted since.
 */
function sameProcess(
  { name, stats }: ObservedNode,
  then: Observation | undefined,
): NodeStats | undefined {
  const earlier = then?.nodes.find((node) => node.name === name)?.stats
  return earlier?.uid === stats?.uid ? earlier : undefined
}

function countedBy({ nodes }: Observation): Counted[] {
  return nodes
    .flatMap(({ earlier, stats }) => [earlier, stats])
    .filter((each) => each !== undefined)
}

function campaignsOf({ nodes }: Observation): CampaignSummary[] {
  const newest = new Map<string, NodeStats['campaigns'][number]>()
  for (const campaign of nodes.flatMap(({ stats, isStale }) =>
    isStale ? [] : (stats?.campaigns ?? []),
  )) {
    // A node reports a campaign under its entity id, `advertiser|campaign`.
    const key = `${campaign.advertiserId}|${campaign.campaignId.split('|').at(-1) ?? ''}`
    const known = newest.get(key)
    if (known === undefined || campaign.revision > known.revision) newest.set(key, campaign)
  }
  return [...newest]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, { advertiserId, spentMicros, budgetMicros }]) => ({
      campaignId: key.slice(advertiserId.length + 1),
      advertiserId,
      spentMicros,
      budgetMicros,
    }))
}

function doReplicasAgree(nodes: readonly ObservedNode[]): boolean {
  const digests = new Set(nodes.map(({ stats }) => stats?.replicaDigest))
  return digests.size === 1 && areAllUp(nodes)
}

function areAllUp(nodes: readonly ObservedNode[]): boolean {
  return (
    nodes.length > 0 && nodes.every(({ phase, stats }) => phase === 'up' && stats !== undefined)
  )
}

function quantilesOf(
  now: readonly HistogramSnapshot[],
  before: readonly HistogramSnapshot[],
): Quantiles {
  const histogram = mergeOf(now).since(mergeOf(before).snapshot())
  const at = (q: number) => Number(histogram.quantile(q).toPrecision(3))
  return { p50: at(0.5), p99: at(0.99), p999: at(0.999) }
}

function mergeOf(snapshots: readonly HistogramSnapshot[]): LatencyHistogram {
  const histogram = new LatencyHistogram()
  for (const snapshot of snapshots) histogram.merge(snapshot)
  return histogram
}

function addedUp(all: readonly Counts[]): Counts {
  const sums = new Map<string, number>()
  for (const counts of all)
    for (const [name, count] of Object.entries(counts))
      sums.set(name, (sums.get(name) ?? 0) + count)
  return Object.fromEntries(sums)
}

export function totalOf(counts: Counts): number {
  return sumOf(Object.values(counts), (count) => count)
}

function sumOf<T>(items: readonly T[], figure: (item: T) => number): number {
  return items.reduce((sum, item) => sum + figure(item), 0)
}

/**
 * How long a node shows as failing after its latest error. It is long because a failing actor logs only one error per
 * restart.
 */
const FAILING_MS = 30_000
const RATES_MS = 2_000
const TIMES_MS = 10_000
