import { actorRows, INDEX_LINES, spendText } from './actor-rows.ts'
import {
  bytesText,
  countText,
  dollarText,
  durationText,
  momentText,
  msText,
  percentText,
  pluralText,
} from './figure-text.ts'
import { type Counts, type NodeSummary, type Quantiles, type Summary, totalOf } from './summary.ts'
import { barText, type Cell, type Paint, tableLines, type Tone } from './text-table.ts'

export interface Frame {
  readonly title: string
  /** How long the measured traffic has run; undefined before it begins. */
  readonly elapsedMs: number | undefined
  readonly speed: number
  /** Recent events, oldest first. */
  readonly notices: readonly string[]
  /** The period that the latencies cover, such as `last 10 s`. */
  readonly timesOf: string
  readonly hint: string
  readonly links?: readonly string[]
  /**
   * The maximum number of non-empty lines on the screen. If the output is longer, campaigns are omitted first, then
   * older notices, the legend, and the last figures of the traffic.
   */
  readonly room?: number
}

export function summaryLines(summary: Summary, frame: Frame, paint: Paint): string[] {
  const { room = Infinity, links = [], hint } = frame
  const actors = [paint('strong', frame.title), '', ...actorLines(summary, paint)]
  const nodes = [...nodeLines(summary, paint), paint('quiet', replicaText(summary))]
  const closing = [...links, ...(hint === '' ? [] : [paint('quiet', hint)])]
  // The actors, the nodes, the closing lines and the latest notice always get their lines. The other parts share the rest.
  let left =
    room -
    actors.filter(Boolean).length -
    nodes.length -
    closing.length -
    Math.min(1, frame.notices.length)
  const take = (lines: readonly string[]): string[] => {
    const taken = lines.slice(0, Math.max(0, left))
    left -= taken.length
    return taken
  }
  const traffic = take([
    ...trafficLines(summary, frame, paint),
    paint('quiet', clockText(summary, frame)),
  ])
  const legend = left >= INDEX_LINES.length ? take(INDEX_LINES) : []
  const older = take(frame.notices.slice(0, -1).toReversed()).toReversed()
  return [
    ...actors,
    ...legend.map((line) => paint('quiet', line)),
    '',
    ...nodes,
    '',
    ...traffic,
    '',
    // The table's heading and its total take two lines.
    ...(left > 2 && summary.campaigns.length > 0 ? campaignLines(summary, left - 2, paint) : []),
    '',
    ...[...older, ...frame.notices.slice(-1)].map((text) => paint('quiet', text)),
    ...closing,
  ]
}

export function actorLines(summary: Summary, paint: Paint): string[] {
  return actorRows(summary).flatMap(({ name, where, job, activity }) => [
    `${paint('strong', name.padEnd(NAME_WIDTH))}${where.padEnd(14)} ${paint('quiet', job)}`,
    `${' '.repeat(NAME_WIDTH)}${activity}`,
  ])
}

export function summaryLine(summary: Summary, elapsedMs: number): string {
  const { decisionMs, httpMs, nodes, nodesUp, recent } = summary
  const reasons = Object.entries(recent.noContent)
    .map(([reason, count]) => ` ${reason} ${percentText(count, recent.ended)}`)
    .join(',')
  return [
    durationText(elapsedMs).padStart(5),
    `${nodesUp}/${nodes.length} nodes up`,
    `${countText(summary.requestsPerSecond)} req/s`,
    `served ${servedText(summary)}`,
    `no ad${reasons || ' 0 %'}`,
    `choosing ads p50 ${msText(decisionMs.p50)} p99 ${msText(decisionMs.p99)} ms`,
    `over HTTP p50 ${msText(httpMs.p50)} p99 ${msText(httpMs.p99)} ms`,
    `errors ${countText(totalOf(summary.httpErrors) + summary.nodeErrors)}`,
    `spent ${spendText(summary)}`,
    replicasText(summary),
    ...nodes
      .filter(({ phase }) => toneOf(phase) === 'bad')
      .map(({ name, phase }) => `${name} ${phase}`),
    ...nodeErrorTexts(summary).slice(0, 1),
  ].join('  ')
}

function servedText({ recent }: Summary): string {
  return recent.ended > 0 ? percentText(recent.served, recent.ended) : '-'
}

function clockText(summary: Summary, { elapsedMs, speed }: Frame): string {
  const running = elapsedMs === undefined ? 'starting' : `running ${durationText(elapsedMs)}`
  return `${running}   scenario time ${momentText(summary.scenarioNowMs)} (${speed} x real time)`
}

function nodeLines(summary: Summary, paint: Paint): string[] {
  const columns = [
    { title: 'node', align: 'left' },
    { title: 'state', align: 'left' },
    { title: 'pid', align: 'right' },
    { title: 'port', align: 'right' },
    { title: 'req/s', align: 'right' },
    { title: 'auctioneers', align: 'right' },
    { title: 'campaigns', align: 'right' },
    { title: 'entries', align: 'right' },
  ] as const
  return tableLines(columns, summary.nodes.map(nodeCells), paint)
}

function nodeCells(node: NodeSummary): Cell[] {
  return [
    { text: node.name },
    { text: node.phase, tone: toneOf(node.phase) },
    { text: node.pid === undefined ? '-' : String(node.pid), tone: 'quiet' },
    { text: String(node.httpPort), tone: 'quiet' },
    ...[
      node.requestsPerSecond,
      node.auctioneers.length,
      node.campaigns.length,
      node.indexEntries,
    ].map((count) => ({ text: node.isKnown ? countText(count) : '-' })),
  ]
}

function toneOf(phase: string): Tone {
  if (phase === 'up') return 'good'
  return phase === 'starting' ? 'plain' : 'bad'
}

/** Describes the replication, and counts the messages that did not arrive, as in a partition. */
export function replicaText(summary: Summary): string {
  const lost = totalOf(summary.dropped)
  const undelivered = lost === 0 ? '' : `; ${pluralText(lost, 'message')} not delivered`
  return `${replicasText(summary)}; replication ${bytesText(summary.gossipBytesPerSecond)}/s${undelivered}`
}

/** Returns "replicas agree", or else the replication lag, since replicas rarely agree exactly while writes continue. */
function replicasText({ replicasAgree, replicationLagMs }: Summary): string {
  if (replicasAgree) return 'replicas agree'
  if (replicationLagMs === undefined) return 'replica lag unknown'
  return `replicas ${replicationLagMs < 1 ? 'less than 1' : msText(replicationLagMs)} ms behind`
}

function trafficLines(summary: Summary, { timesOf }: Frame, paint: Paint): string[] {
  const { requests, recent, httpErrors, retries } = summary
  const errors = [reasonsText(httpErrors), ...nodeErrorTexts(summary)].filter(Boolean)
  const line = (label: string, text: string) => `${paint('quiet', label.padEnd(14))}${text}`
  const times = (quantiles: Quantiles) =>
    `${quantilesText(quantiles)}   ${paint('quiet', `(${timesOf})`)}`
  const lines = [
    ...errors.map((text, i) => line(i === 0 ? 'errors' : '', paint('bad', text))),
    line(
      'requests',
      `${countText(summary.requestsPerSecond)} /s   ${countText(requests)} total${errors.length === 0 ? `   ${paint('good', 'no errors')}` : ''}`,
    ),
    line(
      'served',
      `${servedText(summary)}   ${countText(summary.ads)} ads, ` +
        `${countText(summary.impressions)} impressions, ${countText(summary.clicks)} clicks`,
    ),
    line('choosing ads', times(summary.decisionMs)),
    line('over HTTP', times(summary.httpMs)),
  ]
  if (totalOf(recent.noContent) > 0)
    lines.push(line('no ad', sharesText(recent.noContent, recent.ended)))
  if (totalOf(retries) > 0)
    lines.push(line('retries', `${reasonsText(retries)}; retried on another node`))
  if (summary.unanswered > 0)
    lines.push(line('unanswered', `${countText(summary.unanswered)} when the run ended`))
  if (summary.skipped > 0)
    lines.push(
      line('skipped', `${countText(summary.skipped)} page views this machine could not send`),
    )
  return lines
}

function nodeErrorTexts({ nodes }: Summary): string[] {
  return nodes.flatMap(({ name, errors }) =>
    errors ? `${countText(errors.count)} on ${name}: ${errors.latest}` : [],
  )
}

function campaignLines(
  { campaigns, spendMicros, budgetMicros }: Summary,
  room: number,
  paint: Paint,
): string[] {
  const columns = [
    { title: 'campaign', align: 'left' },
    { title: 'advertiser', align: 'left' },
    { title: 'spent today', align: 'right' },
    { title: 'budget', align: 'right' },
    { title: '', align: 'right' },
    { title: '', align: 'left' },
  ] as const
  const row = (name: string, by: string, spent: number, budget: number): Cell[] => [
    { text: name },
    { text: by, tone: 'quiet' },
    { text: dollarText(spent) },
    { text: dollarText(budget), tone: 'quiet' },
    { text: percentText(spent, budget) },
    { text: barText(spent, budget, BAR_WIDTH), tone: 'quiet' },
  ]
  const shown = campaigns.slice(0, Math.min(room, CAMPAIGNS_SHOWN))
  const rows = shown.map((campaign) =>
    row(campaign.campaignId, campaign.advertiserId, campaign.spentMicros, campaign.budgetMicros),
  )
  const hidden = campaigns.length - shown.length
  const all = hidden > 0 ? `all (${hidden} not shown)` : 'all'
  return tableLines(columns, [...rows, row(all, '', spendMicros, budgetMicros)], paint)
}

function quantilesText({ p50, p99, p999 }: Quantiles): string {
  return `p50 ${msText(p50)}   p99 ${msText(p99)}   p99.9 ${msText(p999)} ms`
}

function sharesText(counts: Counts, whole: number): string {
  const shares = Object.entries(counts).map(([name, n]) => `${name} ${percentText(n, whole)}`)
  return shares.join('   ')
}

function reasonsText(counts: Counts): string {
  return Object.entries(counts)
    .map(([reason, count]) => `${countText(count)} ${reason}`)
    .join(', ')
}

const NAME_WIDTH = 18
const BAR_WIDTH = 24
const CAMPAIGNS_SHOWN = 12
