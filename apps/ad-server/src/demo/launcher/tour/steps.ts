import { parseMapKey } from '../../../actors/serve-index/serve-index.ts'
import { campaignIdOf } from '../../../shared/campaign-record.ts'
import { countText, dollarText, pluralText, secondsText } from '../../report/figure-text.ts'
import type { Entry, PageView, Spend, TourCluster } from './tour-cluster.ts'
import type { Wait } from './wait.ts'

interface Run {
  readonly cluster: TourCluster
  /** The entity id of the tour's campaign. */
  readonly campaign: string
  readonly wait: Wait
  /** The wall time at which the step began. */
  readonly since: number
  /** Shared by the steps of a tour. `entries` is the number of the campaign's entries before its pause. */
  readonly memory: { entries: number }
}

export interface Outcome {
  /** What the step has observed. */
  readonly saw: readonly string[]
  /** The filter that shows the step in the dashboard's timeline. */
  readonly timeline: Readonly<Record<string, string>>
}

export interface Step {
  readonly title: string
  does(campaignId: string, loneNode: string): string
  /** Rejects if the cluster does not show what it should. */
  run(run: Run): Promise<Outcome>
}

export const STEPS: readonly Step[] = [
  {
    title: 'Cut a node off, and pause',
    does: (id, lone) =>
      `Cuts ${lone} off, and pauses ${id}. A pause must survive a crash, so ServeIndex removes the ads with WriteMajority.`,
    run: pauseInPartition,
  },
  {
    title: 'Heal the partition',
    does: (_, lone) =>
      `Reconnects ${lone}. The replicas exchange what each has missed, without a leader.`,
    run: heal,
  },
  {
    title: 'Resume the campaign',
    does: (id) =>
      `Resumes ${id}. Each AuctioneerEntity collects bids again. ServeIndex adds the winners with WriteLocal, since a later auction would repair a lost write.`,
    run: resume,
  },
  {
    title: "Kill the campaign's node",
    does: (id) =>
      `Kills the process that runs the CampaignEntity of ${id}, and restarts it. The entity moves once the node is evicted, after about 6 s.`,
    run: killOwner,
  },
]

async function pauseInPartition(run: Run): Promise<Outcome> {
  const { cluster, campaign, wait } = run
  const { names } = cluster
  const [first, lone] = [names[0] as string, names.at(-1) as string]
  await untilUp(run)
  await untilReplicated(run)
  // A node that is cut off gets no new budget lease, and serves the ad only while its last one lasts.
  await wait({
    what: `${lone} to hold a budget lease of ${campaignIdOf(campaign)} for ${secondsText(LEASE_MS)}`,
    read: () => cluster.leaseMsOf(campaign, lone),
    isMet: (ms) => ms >= LEASE_MS,
    show: (ms) => (ms > 0 ? `one for ${secondsText(ms)}` : 'no lease'),
  })
  // The simulated visitors would spend that lease.
  await cluster.withoutTraffic(async () => {
    await wait({ what: `${lone} to be cut off`, read: () => cluster.isolate(lone) })
    await readTimeline(run)
    await wait({
      what: 'a majority to confirm the pause',
      read: () => cluster.pause(campaign, first),
    })
    await wait({
      what: `${lone} to serve the paused ad`,
      read: () => cluster.viewPage(lone),
      isMet: ({ campaigns }) => campaigns.includes(campaign),
      show: viewText,
    })
  })
  const entries = await untilEntries(run, `to leave every replica except ${lone}'s`, (counts) =>
    counts.every((count, i) => count > 0 === (names[i] === lone)),
  )
  const flow = await wait({
    what: 'a majority to confirm each write of RemoveCampaign',
    read: () => latestFlow(run, PAUSE, (all) => indexWrites(all).length > 0),
    isMet: (all) =>
      all.some(({ name }) => name === 'BatchRemoved') &&
      indexWrites(all).every((write) => 2 * confirmationsOf(write) > names.length),
    show: (all) => writesText(indexWrites(all)),
  })
  const writes = indexWrites(flow)
  const confirmed = Math.min(...writes.map(confirmationsOf))
  const notServed = await checkNotServed(run, names.slice(0, -1))
  const saw = [
    `${writesText(writes)}, confirmed by ${confirmed} of ${names.length} nodes.`,
    entries,
    `${lone} still serves that ad. ${notServed}`,
  ]
  return { saw, timeline: { flow: String(flow[0]?.seq) } }
}

async function heal(run: Run): Promise<Outcome> {
  const { cluster } = run
  await cluster.endFault()
  const entries = await untilEntries(
    run,
    'to leave every replica',
    (counts) => !counts.some(Boolean),
  )
  // A node can serve a campaign that is not in its index, until its catalog has the pause too.
  const lone = cluster.names.at(-1) as string
  await run.wait({
    what: `${lone} to learn of the pause`,
    read: () => cluster.statusOf(run.campaign, lone),
    isMet: (status) => status === 'Paused',
    show: String,
  })
  // The flow of the pause now has the lone node's acknowledgements too.
  const pauses = await run.wait({
    what: 'the timeline to show the pause',
    read: () => cluster.timeline(PAUSE),
    isMet: ({ length }) => length,
  })
  return {
    saw: [entries, await checkNotServed(run, [lone])],
    timeline: { flow: String(pauses.at(-1)?.seq) },
  }
}

async function resume(run: Run): Promise<Outcome> {
  const { cluster, campaign, wait } = run
  await untilUp(run)
  await readTimeline(run)
  await wait({ what: 'the resume to be stored', read: () => cluster.resume() })
  const hasWritten = (all: readonly Entry[]): boolean =>
    indexWrites(all).some(({ name }) => name === 'WriteLocal')
  const hasAsked = (all: readonly Entry[]): boolean =>
    all.some(({ name, id }) => name === 'CampaignBidRequest' && id === campaign)
  const flow = await wait({
    what: 'an auction that has added winners with WriteLocal',
    // Only a node's first auction asks for the bid, and that one may write nothing. The others reuse the bid.
    read: async () => {
      const asking = await latestFlow(
        run,
        { type: 'auctioneer', name: 'BidsCollected' },
        (all) => hasAsked(all) && hasWritten(all),
      )
      if (asking.length > 0) return asking
      return latestFlow(
        run,
        { type: 'auctioneer', name: 'BidsReused' },
        (all) => hasWritten(all) && all.some(({ name }) => name === 'Append'),
      )
    },
    isMet: hasWritten,
    show: (all) => writesText(indexWrites(all)),
  })
  const entries = await untilReplicated(run)
  const auction = flow.find(
    ({ name }) => name === 'BidsCollected' || name === 'BidsReused',
  ) as Entry
  const bidding = hasAsked(flow)
    ? `asked ${campaignIdOf(campaign)} for a bid`
    : "reused its node's latest bids"
  const saw = [
    `The auction of ${auction.id} on ${auction.node} ${bidding}, and led to ${writesText(indexWrites(flow))}.`,
    entries,
  ]
  return { saw, timeline: { flow: String(auction.seq) } }
}

async function killOwner(run: Run): Promise<Outcome> {
  const { cluster, campaign, wait } = run
  const ownerOtherThan = (node?: string): Promise<string> =>
    wait({
      what: `the CampaignEntity to run${node ? ` on a node other than ${node}` : ''}`,
      read: async () => (await cluster.nodeOf(campaign)) ?? '',
      isMet: (owner) => owner !== '' && owner !== node,
      show: (owner) => `it runs on ${owner || 'no node'}`,
    })
  await untilUp(run)
  const victim = await ownerOtherThan()
  const survivors = cluster.names.filter((name) => name !== victim)
  const readSpend = (): Promise<Spend> => cluster.spendOf(campaign, survivors[0] as string)
  const before = await wait({ what: "the campaign's spend", read: readSpend })
  await readTimeline(run)
  await cluster.kill(victim)
  const killedAt = performance.now()
  for (const node of survivors)
    await wait({
      what: `${node} to serve an ad`,
      read: () => cluster.viewPage(node),
      isMet: ({ campaigns }) => campaigns.length,
      show: viewText,
    })
  const owner = await ownerOtherThan(victim)
  const movedMs = performance.now() - killedAt
  // Under traffic, an entity that had lost its spend would soon reach the same amount again.
  const after = await cluster.withoutTraffic(() =>
    wait({
      what: `the new entity to know the spend of ${dollarText(before.spentMicros)}`,
      // The budget day may have ended meanwhile.
      read: () =>
        readSpend().then(
          (now) => [now, ...now.history].find(({ date }) => date === before.date)?.spentMicros ?? 0,
        ),
      isMet: (micros) => micros >= before.spentMicros,
      show: dollarText,
    }),
  )
  await cluster.endFault()
  await untilUp(run)
  const entries = await untilReplicated(run)
  const saw = [
    `The entity moved from ${victim} to ${owner} in ${secondsText(movedMs)}. Its spend was ${dollarText(before.spentMicros)}, and is ${dollarText(after)}.`,
    `${LIST.format(survivors)} served ads meanwhile. ${victim} is back.`,
    entries,
  ]
  return {
    saw,
    timeline: { type: 'campaign', id: campaign, name: 'GetSpendInfo', effects: 'true' },
  }
}

/** Throws if one of the nodes serves the campaign in `VIEWS` page views. Otherwise describes that check. */
async function checkNotServed(
  { cluster, campaign, wait }: Run,
  nodes: readonly string[],
): Promise<string> {
  for (const node of nodes)
    for (let view = 0; view < VIEWS; view++) {
      const page = await wait({ what: `${node} to reply`, read: () => cluster.viewPage(node) })
      if (page.campaigns.includes(campaign)) throw new Error(`${node} has served the paused ad`)
    }
  return `On ${LIST.format(nodes)}, none of ${VIEWS * nodes.length} page views had the paused ad.`
}

async function untilUp(run: Run): Promise<void> {
  await run.wait({
    what: 'all nodes to be up',
    read: () => run.cluster.phases,
    isMet: (phases) => phases.every((phase) => phase === 'up'),
    show: (phases) => phases.map((phase, i) => `${run.cluster.names[i]} ${phase}`).join(', '),
  })
}

/**
 * Waits until the auctions have filled all replicas: each has held the same number of the campaign's entries for a
 * while. Fewer entries than before the pause must last much longer, because only a changed bid or budget explains them.
 */
async function untilReplicated(run: Run): Promise<string> {
  let [entries, since] = [0, 0]
  const text = await untilEntries(run, 'to reach every replica', (counts) => {
    if (counts.some((count) => count !== entries)) [entries, since] = [counts[0] ?? 0, Infinity]
    else since = Math.min(since, performance.now())
    const steadyMs = entries < run.memory.entries ? STEADY_IF_FEWER_MS : STEADY_MS
    return entries > 0 && performance.now() - since >= steadyMs
  })
  run.memory.entries = entries
  return text
}

/** Waits until the campaign's entries in the replicas meet a condition, and describes them. */
async function untilEntries(
  { cluster, campaign, wait }: Run,
  what: string,
  isMet: (counts: readonly number[]) => boolean,
): Promise<string> {
  const subject = `entries of ${campaignIdOf(campaign)}`
  const show = (counts: readonly number[]): string =>
    counts.map((count, i) => `${countText(count)} on ${cluster.names[i]}`).join(', ')
  const read = (): Promise<number[]> => cluster.entriesOf(campaign)
  return `Entries of ${campaignIdOf(campaign)}: ${show(await wait({ what: `the ${subject} ${what}`, read, isMet, show }))}.`
}

/**
 * Collects the nodes' records, which a kill would lose. For the next 15 s, the nodes also record the cause of a write
 * that follows an `await`.
 */
async function readTimeline({ cluster, wait }: Run): Promise<void> {
  await wait({ what: 'the timeline', read: () => cluster.timeline({ last: '1' }) })
}

/** Returns the flow of the step's latest entry that matches `filter` and has led to writes, or else no entries. */
async function latestFlow(
  { cluster, since }: Run,
  filter: Readonly<Record<string, string>>,
  isWanted: (flow: readonly Entry[]) => boolean = () => true,
): Promise<readonly Entry[]> {
  const writers = (await cluster.timeline(filter)).filter(({ at, writes }) => at >= since && writes)
  for (const { seq } of writers.toReversed()) {
    const flow = await cluster.timeline({ flow: String(seq) })
    if (isWanted(flow)) return flow
  }
  return []
}

/** Returns the latest write of each index key, since a write that has timed out is repeated. */
function indexWrites(flow: readonly Entry[]): Entry[] {
  const writes = flow.filter(({ kind, id }) => kind === 'write' && parseMapKey(id))
  return [...new Map(writes.map((write) => [write.id, write])).values()]
}

/** Returns the number of nodes that have confirmed a finished WriteMajority, and 0 for any other write. */
function confirmationsOf({ name, status, acknowledgements = [] }: Entry): number {
  return name === 'WriteMajority' && status === 'done' ? 1 + acknowledgements.length : 0
}

function viewText({ campaigns, reason }: PageView): string {
  return reason ? `no ad (${reason})` : `ads of ${LIST.format(campaigns.map(campaignIdOf))}`
}

/** Counts writes by their level, as in `240 WriteMajority writes`. */
function writesText(writes: readonly Entry[]): string {
  const levels = [...new Set(writes.map(({ name }) => name))]
  const counted = levels.map((level) =>
    pluralText(writes.filter(({ name }) => name === level).length, `${level} write`),
  )
  return counted.join(' and ') || 'no writes'
}

const PAUSE = { type: 'catalog-sync', name: 'Pause' }
const VIEWS = 20
/** The least remaining life of the lone node's budget lease at the cut. A new lease lasts 30 s. */
const LEASE_MS = 15_000
const STEADY_MS = 1_000
const STEADY_IF_FEWER_MS = 15_000
const LIST = new Intl.ListFormat('en')
