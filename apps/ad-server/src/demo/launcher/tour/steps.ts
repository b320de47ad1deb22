import { parseMapKey } from '../../../actors/serve-index/serve-index.ts'
import { campaignIdOf } from '../../../shared/campaign-record.ts'
import { countText, dollarText, pluralText, secondsText } from '../../report/figure-text.ts'
import type { Entry, Spend, TourCluster } from './tour-cluster.ts'
import type { Wait } from './wait.ts'

interface Run {
  readonly cluster: TourCluster
  /** The entity id of the tour's campaign. */
  readonly campaign: string
  readonly wait: Wait
  /** The wall time at which the step began. */
  readonly since: number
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
  readonly withinMs: number
  /** Rejects if the cluster does not show what it should. */
  run(run: Run): Promise<Outcome>
}

export const STEPS: readonly Step[] = [
  {
    title: 'Cut a node off, and pause',
    does: (id, lone) =>
      `Cuts ${lone} off, and pauses ${id}. A pause must survive a crash, so ServeIndex removes the ads with WriteMajority.`,
    withinMs: 18_000,
    run: pauseInPartition,
  },
  {
    title: 'Heal the partition',
    does: (_, lone) =>
      `Reconnects ${lone}. The replicas exchange what each has missed, without a leader.`,
    withinMs: 30_000,
    run: heal,
  },
  {
    title: 'Resume the campaign',
    does: (id) =>
      `Resumes ${id}. Each AuctioneerEntity collects bids again. ServeIndex adds the winners with WriteLocal, since a later auction would repair a lost write.`,
    withinMs: 30_000,
    run: resume,
  },
  {
    title: "Kill the campaign's node",
    does: (id) =>
      `Kills the process that runs the CampaignEntity of ${id}, and restarts it. Here the others learn of the exit at once; in production that takes a few seconds.`,
    withinMs: 60_000,
    run: killOwner,
  },
]

async function pauseInPartition(run: Run): Promise<Outcome> {
  const { cluster, campaign, wait } = run
  const { names } = cluster
  const [first, lone] = [names[0] as string, names.at(-1) as string]
  await untilReplicated(run)
  await readTimeline(run)
  await cluster.isolate(lone)
  await cluster.pause(campaign, first)
  const entries = await untilEntries(run, `to leave every replica except ${lone}'s`, (counts) =>
    counts.every((count, i) => count > 0 === (names[i] === lone)),
  )
  const flow = await wait({
    what: 'a majority to confirm each write of RemoveCampaign',
    read: () => latestFlow(run, PAUSE),
    isMet: (all) =>
      all.some(({ name }) => name === 'BatchRemoved') &&
      indexWrites(all).every(({ name, status }) => name === 'WriteMajority' && status === 'done'),
    show: (all) => writesText(indexWrites(all)),
  })
  const writes = indexWrites(flow)
  const confirmed = Math.min(
    ...writes.map(({ acknowledgements = [] }) => 1 + acknowledgements.length),
  )
  if (writes.length === 0 || 2 * confirmed <= names.length)
    throw new Error(`no majority has confirmed the removal: ${writesText(writes)}`)
  await wait({
    what: `${lone} to serve the paused ad`,
    read: () => cluster.viewPage(lone),
    isMet: (campaigns) => campaigns.includes(campaign),
  })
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
  // The flow of the pause now has the lone node's acknowledgements too.
  const pauses = await run.wait({
    what: 'the timeline',
    read: () => cluster.timeline(PAUSE),
    isMet: ({ length }) => length,
  })
  return {
    saw: [entries, await checkNotServed(run, cluster.names.slice(-1))],
    timeline: { flow: String(pauses.at(-1)?.seq) },
  }
}

async function resume(run: Run): Promise<Outcome> {
  const { cluster, campaign, wait } = run
  await readTimeline(run)
  await wait({ what: 'the resume to be stored', read: () => cluster.resume(), isMet: () => true })
  const entries = await untilReplicated(run)
  const hasAsked = (all: readonly Entry[]): boolean =>
    all.some(({ name, id }) => name === 'CampaignBidRequest' && id === campaign)
  const flow = await wait({
    what: 'an auction that has added winners with WriteLocal',
    // Only a node's first auction asks for the bid, and that one may write nothing. The others reuse the bid.
    read: async () => {
      const asking = await latestFlow(run, { type: 'auctioneer', name: 'BidsCollected' }, hasAsked)
      if (asking.length > 0) return asking
      return latestFlow(run, { type: 'auctioneer', name: 'BidsReused' }, (all) =>
        all.some(({ name }) => name === 'Append'),
      )
    },
    isMet: (all) => indexWrites(all).some(({ name }) => name === 'WriteLocal'),
    show: (all) => writesText(indexWrites(all)),
  })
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
    })
  const victim = await ownerOtherThan()
  const survivors = cluster.names.filter((name) => name !== victim)
  const readSpend = (): Promise<Spend> => cluster.spendOf(campaign, survivors[0] as string)
  const before = await wait({ what: "the campaign's spend", read: readSpend, isMet: () => true })
  await readTimeline(run)
  await cluster.kill(victim)
  const killedAt = performance.now()
  for (const node of survivors)
    await wait({
      what: `${node} to serve an ad`,
      read: () => cluster.viewPage(node),
      isMet: (ads) => ads.length,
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
  { cluster, campaign }: Run,
  nodes: readonly string[],
): Promise<string> {
  for (const node of nodes)
    for (let view = 0; view < VIEWS; view++)
      if ((await cluster.viewPage(node)).includes(campaign))
        throw new Error(`${node} has served the paused ad`)
  return `On ${LIST.format(nodes)}, none of ${VIEWS * nodes.length} page views had the paused ad.`
}

/** Waits until all nodes are up, and all replicas have held the same number of the campaign's entries twice in a row. */
async function untilReplicated(run: Run): Promise<string> {
  await run.wait({
    what: 'all nodes to be up',
    read: () => run.cluster.phases,
    isMet: (phases) => phases.every((phase) => phase === 'up'),
    show: (phases) => phases.map((phase, i) => `${run.cluster.names[i]} ${phase}`).join(', '),
  })
  let previous = 0
  return untilEntries(run, 'to reach every replica', (counts) => {
    const isSteady = previous > 0 && counts.every((count) => count === previous)
    previous = counts[0] ?? 0
    return isSteady
  })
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
  await wait({ what: 'the timeline', read: () => cluster.timeline({ last: '1' }), isMet: Boolean })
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

function indexWrites(flow: readonly Entry[]): Entry[] {
  return flow.filter(({ kind, id }) => kind === 'write' && parseMapKey(id))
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
const LIST = new Intl.ListFormat('en')
