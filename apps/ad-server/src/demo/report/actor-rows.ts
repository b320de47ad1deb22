import { campaignIdOf } from '../../shared/campaign-record.ts'
import { countText, dollarText, pluralText } from './figure-text.ts'
import type { Summary } from './summary.ts'

/** One of the three actors, as the terminal and the page describe it. */
export interface ActorRow {
  readonly name: string
  readonly where: string
  readonly job: string
  /** What the actor has done, from measured figures. */
  readonly activity: string
}

export function actorRows(summary: Summary): ActorRow[] {
  const { nodes, latestAuction: auction, indexWrites } = summary
  const where = (kind: 'auctioneers' | 'campaigns'): string => {
    const counts = nodes
      .map((node) => (node.isKnown ? node[kind].length : 0))
      .filter((count) => count > 0)
    const total = counts.reduce((sum, count) => sum + count, 0)
    return `${countText(total)} on ${pluralText(counts.length, 'node')}`
  }
  const entries = nodes.map(({ isKnown, indexEntries }) =>
    isKnown ? countText(indexEntries) : 'unknown',
  )
  const held =
    new Set(entries).size === 1 && nodes[0]?.isKnown
      ? `${entries[0]} entries on each`
      : `${entries.join(' / ')} entries`
  return [
    {
      name: 'AuctioneerEntity',
      where: where('auctioneers'),
      job: 'one per site: collects bids, picks winners',
      activity: auction
        ? `latest: ${auction.site} on ${auction.node}, ${pluralText(auction.bids, 'bid')}` +
          (auction.highest ? `, highest ${campaignIdOf(auction.highest)}` : '')
        : summary.requests > 0
          ? 'latest: unknown'
          : 'no auction yet',
    },
    {
      name: 'CampaignEntity',
      where: where('campaigns'),
      job: 'one per campaign: bids, and owns its budget',
      activity: `spent today: ${spendText(summary)}`,
    },
    {
      name: 'ServeIndex',
      where: 'on every node',
      job: "copies the winning ads to each node's memory",
      activity: `${countText(indexWrites.local)} WriteLocal, ${countText(indexWrites.majority)} WriteMajority; ${held}`,
    },
  ]
}

export function spendText({ nodes, spendMicros, budgetMicros }: Summary): string {
  if (!nodes.some(({ isKnown }) => isKnown)) return 'unknown'
  return `${dollarText(spendMicros)} of ${dollarText(budgetMicros)}`
}

/** What the index and the two write levels are. Each line fits 80 columns. */
export const INDEX_LINES: readonly string[] = [
  'Each node serves ads from its own replica. An entry is one ad for one slot.',
  'WriteLocal (winners) waits for no other node, and spreads afterwards.',
  'WriteMajority (removals) is confirmed only when most nodes have it.',
]
