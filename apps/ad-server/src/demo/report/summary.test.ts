import { describe, expect, it } from 'vitest'
import { LatencyHistogram } from '../../latency-histogram.ts'
import { LoadTally } from '../load/load-tally.ts'
import type { NodeStats } from '../../admin/node-stats.ts'
import { builtInDrive } from '../scenario/built-in.ts'
import { actorRows, INDEX_LINES } from './actor-rows.ts'
import { consoleDisplay } from './console-display.ts'
import { finalReport, rowLines } from './final-report.ts'
import { type ObservedNode, Summaries } from './summary.ts'
import { summaryLine, summaryLines } from './summary-lines.ts'
import { noColours } from './terminal.ts'

const histogramOf = (...durations: number[]) => {
  const histogram = new LatencyHistogram()
  for (const duration of durations) histogram.record(duration)
  return histogram.snapshot()
}
const campaign = (spentMicros: number, revision: number) => ({
  campaignId: 'desk-lamp',
  advertiserId: 'exchange-2',
  status: 'Active',
  revision,
  budgetMicros: 10_000_000,
  spentMicros,
  leaseMs: 0,
  outstandingMicros: 0,
  day: 0,
})
const stats = (changes: Partial<NodeStats> = {}): NodeStats => ({
  name: 'node-1',
  uid: 'u1',
  requests: 0,
  served: 0,
  ads: 0,
  noContent: {},
  httpErrors: {},
  impressions: 0,
  clicks: 0,
  beaconsRefused: {},
  decisionMs: [],
  handlingMs: [],
  indexEntries: 360,
  indexEntriesByCampaign: {},
  indexWrites: { local: 200, majority: 3 },
  latestAuction: { site: 'news', bids: 6, highest: 'adv|tea', wallMs: 0 },
  replicaDigest: 'a',
  replicationLagMs: 0,
  campaigns: [],
  dropped: {},
  gossipBytes: 0,
  heapBytes: 20_000_000,
  ...changes,
})
const node = (name: string, changes: Partial<ObservedNode> = {}): ObservedNode => ({
  name,
  phase: 'up',
  starts: 1,
  httpPort: 8001,
  auctioneers: ['news', 'blog'],
  campaigns: ['adv|tea'],
  stats: stats({ name }),
  ...changes,
})
const NO_STEP = {
  unavailable: undefined,
  isAutomatic: false,
  campaign: undefined,
  next: 0,
  startsInMs: undefined,
  steps: [],
}
const summaryOf = (...nodes: ObservedNode[]) =>
  new Summaries().observe({ nowMs: 0, scenarioNowMs: 0, nodes })

describe("the demo's summary of all nodes", () => {
  it("adds up the figures of all nodes, including those from before a node's restart", () => {
    const earlier = stats({
      decisionMs: histogramOf(100),
      dropped: { unreachable: 2 },
      gossipBytes: 5,
    })
    const summary = summaryOf(
      node('node-1', {
        stats: stats({
          decisionMs: histogramOf(1, 1),
          dropped: { unreachable: 1 },
          gossipBytes: 1,
        }),
      }),
      node('node-2', { starts: 3, earlier, stats: stats({ dropped: { full: 1 } }) }),
    )

    expect(summary.dropped).toEqual({ unreachable: 3, full: 1 })
    expect(summary.gossipBytes).toBe(6)
    expect(summary.restarts).toBe(2)
    expect(summary.decisionMs.p50).toBeCloseTo(1, 1)
    expect(summary.decisionMs.p99 / 100).toBeCloseTo(1, 1)
  })

  it("takes a campaign's spend from the running node that has the campaign's highest revision", () => {
    const summary = summaryOf(
      node('node-1', {
        stats: stats({
          campaigns: [{ ...campaign(3_000_000, 7), campaignId: 'exchange-2|desk-lamp' }],
        }),
      }),
      node('node-2', { stats: stats({ campaigns: [campaign(2_000_000, 6)] }) }),
      node('node-3', { phase: 'down', earlier: stats({ campaigns: [campaign(9, 9)] }) }),
    )

    expect(summary.campaigns).toEqual([
      {
        campaignId: 'desk-lamp',
        advertiserId: 'exchange-2',
        spentMicros: 3_000_000,
        budgetMicros: 10_000_000,
      },
    ])
    expect([summary.spendMicros, summary.budgetMicros]).toEqual([3_000_000, 10_000_000])
  })

  it('reports that replicas agree only when all nodes are up and have the same digest', () => {
    const other = node('node-2', { stats: stats({ replicaDigest: 'b' }) })
    const { stats: _, ...gone } = node('node-2', { phase: 'down' })

    expect(summaryOf(node('node-1'), node('node-2')).replicasAgree).toBe(true)
    expect(summaryOf(node('node-1'), other).replicasAgree).toBe(false)
    expect(summaryOf(node('node-1'), gone).replicasAgree).toBe(false)
    expect(summaryOf(node('node-1'), node('node-2', { phase: 'joining' })).replicasAgree).toBe(
      false,
    )
  })

  it("keeps each node's shards and heap, which scripts can read from /events", () => {
    const [first] = summaryOf(node('node-1', { shards: 7 })).nodes

    expect(first).toMatchObject({ shards: 7, heapBytes: 20_000_000 })
  })

  it('reports the largest replication lag of any node', () => {
    const lagging = node('node-2', { stats: stats({ replicationLagMs: 12, replicaDigest: 'b' }) })

    expect(summaryOf(node('node-1'), lagging, node('node-3')).replicationLagMs).toBe(12)
  })

  it('computes requests per second over the last two seconds, even across a node restart', () => {
    const summaries = new Summaries()
    const observe = (nowMs: number, requests: number, uid = 'u1') =>
      summaries.observe({
        nowMs,
        scenarioNowMs: 0,
        nodes: [node('node-1', { stats: stats({ requests, uid }) })],
      }).nodes[0]?.requestsPerSecond

    expect(observe(0, 0)).toBe(0)
    expect(observe(1_000, 100)).toBe(100)
    expect(observe(2_000, 200)).toBe(100)
    expect(observe(3_000, 400)).toBe(150)
    expect(observe(4_000, 600)).toBe(200)
    expect(observe(5_000, 40, 'u2')).toBe(20)
  })
})

it('Summaries computes latency percentiles over the last ten seconds', () => {
  const summaries = new Summaries()
  const histogram = new LatencyHistogram()
  const p50At = (nowMs: number, ...durations: number[]) => {
    for (const duration of durations) histogram.record(duration)
    const nodes = [node('node-1', { stats: stats({ decisionMs: histogram.snapshot() }) })]
    const { decisionMs, nodes: shown } = summaries.observe({ nowMs, scenarioNowMs: 0, nodes })
    expect(shown[0]?.decisionMs).toEqual(decisionMs)
    return Math.round(decisionMs.p50)
  }

  expect(p50At(0, 7, 7, 7, 7)).toBe(7)
  expect(p50At(1_000, 5, 5, 5)).toBe(5)
  expect(p50At(10_000, 9, 9)).toBe(5)
  expect(p50At(11_000)).toBe(9)
})

describe('Summaries in "whole run" mode', () => {
  it('computes requests per second since the first observation', () => {
    const summaries = new Summaries('whole run')
    const observe = (nowMs: number, requests: number) =>
      summaries.observe({
        nowMs,
        scenarioNowMs: 0,
        nodes: [node('node-1', { stats: stats({ requests }) })],
      }).nodes[0]?.requestsPerSecond

    observe(1_000, 100)
    expect(observe(5_000, 140)).toBe(10)
    expect(observe(11_000, 300)).toBe(20)
  })
})

function observedLoad() {
  const tally = new LoadTally()
  for (let i = 0; i < 10; i++) tally.requested()
  for (let i = 0; i < 6; i++) tally.served(3, 1)
  for (let i = 0; i < 3; i++) tally.unserved('paced', 1)
  tally.failed('no node answered')
  tally.retried('refused')
  return tally.figures()
}
const summary = new Summaries().observe({
  nowMs: 0,
  scenarioNowMs: Date.UTC(2015, 2, 2, 8),
  nodes: [
    node('node-1', {
      pid: 4711,
      stats: stats({ campaigns: [campaign(2_500_000, 1)], replicationLagMs: 4 }),
    }),
    node('node-2', { phase: 'starting', starts: 2 }),
  ],
  load: observedLoad(),
})

describe('the text of a summary', () => {
  it('summaryLines() renders the nodes, requests, latencies and campaigns as a full page', () => {
    const frame = {
      title: 'Troupe ad server',
      elapsedMs: 65_000,
      speed: 300,
      notices: ['0:05  node-2 was killed (SIGKILL)'],
      timesOf: 'last 10 s',
      hint: 'Ctrl-C ends the run in order',
    }

    expect(summaryLines(summary, frame, noColours).join('\n')).toBe(
      `Troupe ad server

AuctioneerEntity  4 on 2 nodes   one per site: collects bids, picks winners
                  latest: news on node-1, 6 bids, highest tea
CampaignEntity    2 on 2 nodes   one per campaign: bids, and owns its budget
                  spent today: $2.50 of $10.00
ServeIndex        on every node  copies the winning ads to each node's memory
                  400 WriteLocal, 6 WriteMajority; 360 entries on each
${INDEX_LINES.join('\n')}

node    state      pid  port  req/s  auctioneers  campaigns  entries
node-1  up        4711  8001      0            2          1      360
node-2  starting     -  8001      0            2          1      360
replica lag unknown; replication 0 B/s

errors        1 no node answered
requests      0 /s   10 total
served        60.0 %   18 ads, 0 impressions, 0 clicks
choosing ads  p50 -   p99 -   p99.9 - ms   (last 10 s)
over HTTP     p50 0.987   p99 0.987   p99.9 0.987 ms   (last 10 s)
no ad         paced 30.0 %
retries       1 refused; retried on another node
running 1:05   scenario time Mon 2 Mar 2015 08:00 (300 x real time)

campaign   advertiser  spent today  budget
desk-lamp  exchange-2        $2.50  $10.00  25.0 %  ██████░░░░░░░░░░░░░░░░░░
all                          $2.50  $10.00  25.0 %  ██████░░░░░░░░░░░░░░░░░░

0:05  node-2 was killed (SIGKILL)
Ctrl-C ends the run in order`,
    )
  })

  it('summaryLine() renders the main figures as one log line', () => {
    expect(summaryLine(summary, 65_000)).toBe(
      ' 1:05  1/2 nodes up  0 req/s  served 60.0 %  no ad paced 30.0 %  choosing ads p50 - p99 - ms  ' +
        'over HTTP p50 0.987 p99 0.987 ms  errors 1  spent $2.50 of $10.00  replica lag unknown',
    )
  })
})

describe('the figures in an outage', () => {
  it('count the failed requests of the last two seconds as not served', () => {
    const [summaries, tally] = [new Summaries(), new LoadTally()]
    const lineAt = (nowMs: number) =>
      summaryLine(
        summaries.observe({ nowMs, scenarioNowMs: 0, nodes: [], load: tally.figures() }),
        0,
      )
    for (let i = 0; i < 99; i++) tally.served(1, 1)
    expect(lineAt(0)).toContain('served 100 %')

    tally.failed('no node replied')
    expect(lineAt(2_000)).toContain('served 0 %')
    expect(lineAt(4_000)).toContain('served -')
  })

  it('omit the last figures of a node that does not reply', () => {
    const last = stats({ campaigns: [campaign(2_500_000, 1)] })
    const silent = summaryOf(node('node-1', { phase: 'no reply', isStale: true, stats: last }))

    expect(summaryLine(silent, 0)).toContain('spent unknown  replica lag unknown  node-1 no reply')
    expect(actorRows(silent)[2]?.activity).toContain('unknown entries')
  })
})

describe("node errors in the demo's summary", () => {
  const errors = { count: 4, latest: 'actor failed: No space left on device', atMs: 0 }
  const campaigns = Array.from({ length: 12 }, (_, i) => ({
    ...campaign(0, 1),
    campaignId: `c${i}`,
  }))
  const nodes = [
    node('node-1', { stats: stats({ campaigns }) }),
    node('node-2', { errors }),
    node('node-3', { phase: 'isolated' }),
  ]

  it('appear in the one-line summary with the name of the failing node', () => {
    expect(summaryLine(summaryOf(...nodes), 0)).toMatch(
      /errors 4 .*node-2 failing {2}node-3 isolated {2}4 on node-2: actor failed: No space/,
    )
  })

  it('remain counted after the node has recovered', () => {
    const later = new Summaries().observe({ nowMs: 30_000, scenarioNowMs: 0, nodes })

    expect([later.nodes[1]?.phase, later.nodeErrors]).toEqual(['up', 4])
  })

  it('fit on an 80x24 terminal together with the actors, the nodes, the sign-in link, the latest notice and the Ctrl-C hint', () => {
    let screen = ''
    const link = `Sign in: http://127.0.0.1:65535/#token=${'a'.repeat(32)}`
    const display = consoleDisplay({
      isTerminal: true,
      hasColours: false,
      columns: 80,
      rows: 24,
      write: (text) => (screen = text),
    })
    display.prepared(builtInDrive({ slotsPerDay: 1_000 }), '', '', [link, 'Watch an auction'])
    display.summary({
      title: '',
      source: '',
      summary: summaryOf(...nodes),
      texts: { actors: [], index: [], replicas: '' },
      tour: NO_STEP,
      speed: 1,
      notices: ['a', 'b', 'c', 'd', 'node-3 was isolated'],
      phase: 'running',
      timesOf: 'warming up',
    })

    expect(screen.split('\n')).toHaveLength(24)
    for (const text of [
      link,
      'node-3  isolated',
      errors.latest,
      'AuctioneerEntity',
      'CampaignEntity',
      '600 WriteLocal, 9 WriteMajority; 360 entries on each',
      '--tour',
      'was isolated',
      'Ctrl-C',
    ])
      expect(screen).toContain(text)
  })
})

describe("the demo's final report", () => {
  const facts = { scenario: 's', elapsedMs: 20_000, rate: 1, speed: 300, kills: 1, rows: [] }

  it('still has its request, latency and spend figures after a JSON round trip', () => {
    const report = JSON.parse(JSON.stringify(finalReport(summary, facts))) as object

    expect(report).toMatchObject({
      nodes: 2,
      nodesUp: 1,
      requests: 10,
      served: 6,
      noContent: { paced: 3 },
      httpErrors: 1,
      retries: 1,
      decisionMs: { p50: 0, p99: 0, p999: 0 },
      httpMs: { p50: 0.987, p99: 0.987, p999: 0.987 },
      replicasAgree: false,
      indexEntries: 360,
      spendMicros: 2_500_000,
      budgetMicros: 10_000_000,
      dropped: 0,
      gossipBytes: 0,
    })
  })

  it('lists, for each replayed file, how many rows were read, used and refused', () => {
    const rows = [
      { file: 'weblog/requests.tsv', read: 12, used: 9, refused: { 'not a GET': 2, 'no path': 1 } },
      { file: 'a.csv', read: 1_000, used: 1_000, refused: {} },
    ]

    expect(rowLines(rows)).toEqual([
      'weblog/requests.tsv      12 rows read,      9 used,     3 refused: 2 not a GET, 1 no path',
      'a.csv                 1,000 rows read,  1,000 used,     0 refused',
    ])
  })
})
