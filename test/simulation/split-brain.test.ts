import { localClusterSettings } from '@troupe/cluster'
import { simulation } from '../kits/simulation.ts'
import {
  anySplit,
  bridge,
  brokenLinks,
  cleanSplit,
  cutMovingAtDecision,
  type Expectation,
  leases,
  leaseSplit,
  movingCut,
  oneWaySplit,
  shortSplits,
  splitAfterSilences,
  threeParts,
  unstable,
} from './split-brain-stories.ts'
import { seeds } from './seeds.ts'

const withDowning: typeof simulation = (name, options, body) =>
  simulation(name, { ...options, arbiter: false }, body)

// Named after the scenarios of Akka's and Pekko's multi-node tests.

const larger: Expectation = (part, rest) => (part.length > rest.length ? part : rest)
/** The oldest is the first seed. */
const withOldest: Expectation = (part, rest) => {
  const [its, others] = part.some(({ name }) => name === 'a') ? [part, rest] : [rest, part]
  return its.length === 1 ? others : its
}

withDowning(
  'SplitBrainSpec: KeepMajority keeps the larger side of a partition',
  { nodes: 5, seeds: seeds(3, 2) },
  cleanSplit(larger),
)

withDowning(
  'SplitBrainSpec: StaticQuorum keeps the side of a partition that has the quorum',
  {
    nodes: 5,
    seeds: seeds(3, 2),
    settings: { downing: { strategy: 'StaticQuorum', quorumSize: 3 } },
  },
  cleanSplit(larger),
)

withDowning(
  'SplitBrainSpec: StaticQuorum downs every side with fewer than quorumSize nodes, even if that is both sides',
  {
    nodes: 5,
    seeds: seeds(3, 2),
    settings: { downing: { strategy: 'StaticQuorum', quorumSize: 4 } },
  },
  cleanSplit((part, rest) => [part, rest].find((each) => each.length >= 4)),
)

withDowning(
  'SplitBrainSpec: KeepOldest keeps the side with the oldest node, unless that node is alone',
  { nodes: 5, seeds: seeds(3, 2), settings: { downing: { strategy: 'KeepOldest' } } },
  cleanSplit(withOldest),
)

withDowning(
  'SplitBrainSpec: DownAll downs both sides of a partition',
  { nodes: 5, seeds: 2, settings: { downing: { strategy: 'DownAll' } } },
  cleanSplit(() => undefined),
)

withDowning(
  'SplitBrainSpec: the larger side survives a one-way partition',
  { nodes: 5, seeds: seeds(3, 2) },
  oneWaySplit(larger),
)

withDowning(
  'the larger side survives a partition, even if a link between the sides often stalled before',
  { nodes: 3, seeds: seeds(10, 4), settings: localClusterSettings() },
  splitAfterSilences(2_000, larger),
)

withDowning(
  "when a partition's sides change just before the downing decision, the new larger side survives with all its members",
  { nodes: 5, seeds: seeds(10, 4) },
  movingCut,
)

withDowning(
  'a partition that changes at the moment of the downing decision never results in two clusters',
  { nodes: 6, seeds: seeds(20) },
  cutMovingAtDecision,
)

withDowning(
  'IndirectlyConnected3NodeSpec: both nodes of a broken link are downed, and the third node survives',
  { nodes: 3, seeds: 2 },
  brokenLinks(['bc'], 'a'),
)

withDowning(
  "IndirectlyConnected5NodeSpec: with a partition and a broken link on the majority side, only that side's third node survives",
  { nodes: 5, seeds: 2 },
  brokenLinks(['bc', 'da', 'db', 'dc', 'ea', 'eb', 'ec'], 'a'),
)

withDowning(
  'DownAllIndirectlyConnected5NodeSpec: all nodes are downed when every node has a broken link',
  { nodes: 5, seeds: 2 },
  brokenLinks(['ab', 'cd', 'ea'], ''),
)

withDowning(
  'when two sides cannot reach each other but both reach a third side, only the third side survives',
  { nodes: 5, seeds: seeds(3, 2) },
  bridge,
)

withDowning(
  'after a three-way partition, only a side with a majority survives, if there is one',
  { nodes: 5, seeds: seeds(3, 2) },
  threeParts,
)

withDowning(
  'DownAllUnstable5NodeSpec: all nodes are downed when reachability does not become stable',
  { nodes: 5, seeds: 2 },
  unstable,
)

const leaseMajority = {
  nodes: 5,
  settings: {
    downing: { strategy: 'LeaseMajority', lease: (node) => leases.for(node) },
  },
} as const satisfies Parameters<typeof simulation>[1]

withDowning(
  'LeaseMajority5NodeSpec: the larger side of a partition acquires the lease and survives',
  { ...leaseMajority, seeds: seeds(3, 2) },
  leaseSplit('Nobody'),
)

withDowning(
  'LeaseMajority5NodeSpec: the smaller side of a partition survives when the larger side cannot acquire the lease',
  { ...leaseMajority, seeds: 2 },
  leaseSplit('Larger'),
)

withDowning(
  'LeaseMajority5NodeSpec: all nodes are downed when the lease service does not respond',
  { ...leaseMajority, seeds: 2 },
  leaseSplit('All', 'IsSilent'),
)

withDowning(
  'SurviveNetworkInstabilitySpec: partitions that heal before a downing decision remove no member',
  { nodes: 5, seeds: seeds(3, 2) },
  shortSplits,
)

withDowning(
  'random partitions never leave two clusters running for longer than a downing decision may take',
  { nodes: 5, seeds: seeds(6, 2) },
  anySplit,
)
