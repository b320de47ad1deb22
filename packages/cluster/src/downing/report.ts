import { compareText, nodeKey, sameNode, type UniqueAddress } from '../node-address.ts'
import { deciderOf, isFullyConnected, type Partition } from './partition.ts'
import type { DowningRules, DowningStrategy } from './settings.ts'
import type { DowningRule, DowningVerdict, Ruling } from './strategies.ts'
import { isNotUpYet, type Member } from '../membership/member.ts'

/**
 * A decision of the split brain resolver, as plain data. From `explainDowning`, it is the decision that would follow if
 * nothing changed.
 */
export interface DowningReport {
  /** The configured strategy. */
  readonly strategy: DowningStrategy
  /** The outcome for this side, or `Nothing` if no decision is needed. */
  readonly verdict: DowningVerdict | 'Nothing'
  /** The rule behind the verdict. */
  readonly rule: DowningRule | 'NothingUnreachable' | 'Manual'
  /** The verdict with its counts, in one line. */
  readonly reason: string
  /** Addresses of the members on this side, including indirectly connected ones. */
  readonly here: readonly string[]
  /** Addresses of the members that this side cannot reach. */
  readonly there: readonly string[]
  /** Addresses of members of this side whose link to another one of this side is broken. */
  readonly indirect: readonly string[]
  /** The number of voting members on each side. */
  readonly votes: { readonly here: number; readonly there: number }
  /** The nodes to down. This node, if included, is last. */
  readonly nodes: readonly UniqueAddress[]
  /** Whether this node is downed. With a lease, assumes that a delayed request is refused. */
  readonly isSelfDowned: boolean
  /** With `LeaseMajority`: this side's delay before requesting the lease, and the nodes to down if it is refused. */
  readonly lease?: { readonly delayMs: number; readonly nodesIfRefused: readonly UniqueAddress[] }
  /** The address of this side's deciding member; undefined if none is eligible. */
  readonly decider: string | undefined
  /** Whether this node is the `decider`. */
  readonly isDecider: boolean
  /** How long nothing has changed, in milliseconds. */
  readonly stableForMs: number
  /** How long nothing must have changed before the verdict is carried out, in milliseconds. */
  readonly stableAfterMs: number
  /** Milliseconds until the decision if nothing changes; undefined if no node will decide. */
  readonly dueInMs: number | undefined
  /** How long reachability has kept changing, in milliseconds. See `downAllWhenUnstableMs`. */
  readonly unstableForMs: number
  /** The report as readable, multi-line text. */
  readonly text: string
}

export interface ReportInput {
  readonly self: UniqueAddress
  readonly rules: DowningRules
  readonly partition: Partition
  /** Keys of the members certainly connected to this side. */
  readonly seenBy: ReadonlySet<string>
  /** Undefined when there is nothing to decide. */
  readonly ruling: Ruling | undefined
  readonly stableForMs: number
  readonly unstableForMs: number
}

export function reportOf(input: ReportInput): DowningReport {
  const { self, rules, partition, seenBy, ruling, stableForMs, unstableForMs } = input
  const { stableAfterMs, strategy } = rules
  const decider = deciderOf(partition, seenBy)
  const isManual = strategy === 'Manual'
  const willDecide = ruling !== undefined && (decider !== undefined || ruling.rule === 'Unstable')
  const waitMs = ruling?.rule === 'Unstable' ? 0 : Math.max(0, stableAfterMs - stableForMs)
  const nodes = ruling === undefined ? [] : nodesToDown(ruling.verdict, partition, self)
  const delayMs = ruling?.leaseDelayMs
  const nodesIfRefused = delayMs === undefined ? [] : nodesToDown('Go', partition, self)
  // The side that delays its lease request will probably be refused.
  const expected = delayMs === undefined || delayMs === 0 ? nodes : nodesIfRefused
  const report = {
    strategy,
    verdict: ruling?.verdict ?? ('Nothing' as const),
    rule: ruling?.rule ?? (isManual ? ('Manual' as const) : ('NothingUnreachable' as const)),
    reason: reasonOf(ruling, partition, isManual),
    here: addresses(partition.here),
    there: addresses(partition.there),
    indirect: addresses(partition.indirect),
    votes: {
      here: countVotes(partition.here, rules.role),
      there: countVotes(partition.there, rules.role),
    },
    nodes,
    isSelfDowned: expected.some((node) => sameNode(node, self)),
    ...(delayMs === undefined ? {} : { lease: { delayMs, nodesIfRefused } }),
    decider: decider?.address,
    isDecider: decider !== undefined && sameNode(decider, self),
    stableForMs,
    stableAfterMs,
    dueInMs: willDecide ? waitMs : undefined,
    unstableForMs,
  }
  return { ...report, text: formatReport(report, partition, self) }
}

/** Creates an empty report, for a node that has not joined. */
export function emptyReport(self: UniqueAddress, rules: DowningRules): DowningReport {
  const partition = { here: [], there: [], indirect: [], downed: [] }
  const times = { stableForMs: 0, unstableForMs: 0 }
  return reportOf({ self, rules, partition, seenBy: new Set(), ruling: undefined, ...times })
}

/** Lists the nodes that a verdict downs. */
function nodesToDown(
  verdict: DowningVerdict,
  { here, there, indirect }: Partition,
  self: UniqueAddress,
): readonly UniqueAddress[] {
  const members =
    verdict === 'Stay'
      ? [...indirect, ...there]
      : verdict === 'Go'
        ? [...here]
        : [...here, ...there]
  const nodes = members
    .map(({ node }) => ({ node, key: nodeKey(node) }))
    .sort((a, b) => compareText(a.key, b.key))
    .map(({ node }) => node)
  return [
    ...nodes.filter((node) => !sameNode(node, self)),
    // This node goes last, so that it can still notify the others.
    ...nodes.filter((node) => sameNode(node, self)),
  ]
}

function reasonOf(ruling: Ruling | undefined, partition: Partition, isManual: boolean): string {
  if (ruling === undefined) {
    if (!isManual || isFullyConnected(partition)) return 'all members are reachable'
    return 'members are unreachable; with the strategy Manual it is up to you to down them'
  }
  const { indirect } = partition
  const cut =
    indirect.length === 0 ? '' : `; ${indirect.length} reach each other only through others`
  return `${OUTCOMES[ruling.verdict]}: ${ruling.reason}${cut}`
}

function formatReport(
  report: Omit<DowningReport, 'text'>,
  partition: Partition,
  self: UniqueAddress,
): string {
  const { decider, dueInMs, isDecider, stableForMs, stableAfterMs } = report
  const head = `${self.address} (${report.strategy}): ${report.reason}`
  if (isFullyConnected(partition)) return head
  const lines = [head]
  lines.push(`  this side (${report.votes.here} votes): ${formatMembers(partition.here)}`)
  lines.push(`  cut off (${report.votes.there} votes): ${formatMembers(partition.there)}`)
  if (partition.indirect.length > 0)
    lines.push(`  broken links: ${formatMembers(partition.indirect)}`)
  if (report.verdict === 'Nothing') return lines.join('\n')
  lines.push(`  to be downed: ${report.nodes.map(({ address }) => address).join(', ')}`)
  const { lease } = report
  if (lease !== undefined) {
    const gone = lease.nodesIfRefused.map(({ address }) => address).join(', ')
    lines.push(`  asks for the lease after ${lease.delayMs} ms; if refused, downs: ${gone}`)
  }
  const who =
    decider === undefined
      ? 'none: no Up member on this side has seen the partition'
      : `${decider}${isDecider ? ', this node' : ''}`
  lines.push(`  decided by: ${report.rule === 'Unstable' ? 'every node' : who}`)
  const due = dueInMs === undefined ? 'never' : dueInMs === 0 ? 'now' : `in ${dueInMs} ms`
  lines.push(`  due: ${due}; nothing has changed for ${stableForMs} of ${stableAfterMs} ms`)
  return lines.join('\n')
}

function formatMembers(members: readonly Member[]): string {
  if (members.length === 0) return 'nobody'
  return members.map(({ node, status }) => `${node.address} ${status}`).join(', ')
}

function addresses(members: readonly Member[]): readonly string[] {
  return members.map(({ node }) => node.address)
}

function countVotes(members: readonly Member[], role: string | undefined): number {
  return members.filter(
    (member) => !isNotUpYet(member) && (role === undefined || member.roles.includes(role)),
  ).length
}

const OUTCOMES: Readonly<Record<DowningVerdict, string>> = {
  Stay: 'this side survives',
  Go: 'this side is downed',
  DownAll: 'all go',
}
