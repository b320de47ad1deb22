import { localClusterSettings } from '@troupe/cluster'
import { simulation } from '@troupe/testkit/simulation'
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

// Named after the scenarios of Akka's and Pekko's multi-node tests.

const larger: Expectation = (part, rest) => (part.length > rest.length ? part : rest)
/** The oldest is the first seed. */
const withOldest: Expectation = (part, rest) => {
  const [its, others] = part.some(({ name }) => name === 'a') ? [part, rest] : [rest, part]
  return its.length === 1 ? others : its
}

simulation(
  'SplitBrainSpec: of two parts the larger one stays (KeepMajority)',
  { nodes: 5, seeds: seeds(3, 2) },
  cleanSplit(larger),
)

simulation(
  'SplitBrainSpec: the part with the quorum stays (StaticQuorum)',
  {
    nodes: 5,
    seeds: seeds(3, 2),
    settings: { downing: { strategy: 'StaticQuorum', quorumSize: 3 } },
  },
  cleanSplit(larger),
)

simulation(
  'SplitBrainSpec: the part without a quorum of four goes, so both may (StaticQuorum)',
  {
    nodes: 5,
    seeds: seeds(3, 2),
    settings: { downing: { strategy: 'StaticQuorum', quorumSize: 4 } },
  },
  cleanSplit((part, rest) => [part, rest].find((each) => each.length >= 4)),
)

simulation(
  'SplitBrainSpec: the part of the oldest stays, unless it is alone (KeepOldest)',
  { nodes: 5, seeds: seeds(3, 2), settings: { downing: { strategy: 'KeepOldest' } } },
  cleanSplit(withOldest),
)

simulation(
  'SplitBrainSpec: nobody stays (DownAll)',
  { nodes: 5, seeds: 2, settings: { downing: { strategy: 'DownAll' } } },
  cleanSplit(() => undefined),
)

simulation(
  'SplitBrainSpec: a split of which only one direction is cut ends like any other',
  { nodes: 5, seeds: seeds(3, 2) },
  oneWaySplit(larger),
)

simulation(
  'of two parts one stays, also when a link between them was often silent before',
  { nodes: 3, seeds: seeds(10, 4), settings: localClusterSettings() },
  splitAfterSilences(2_000, larger),
)

simulation(
  'when the cut moves just before the decision, the part that is the larger one then stays, with all its members',
  { nodes: 5, seeds: seeds(10, 4) },
  movingCut,
)

simulation(
  'when the cut moves in the moment of the decision there are never two clusters',
  { nodes: 6, seeds: seeds(20) },
  cutMovingAtDecision,
)

simulation(
  'IndirectlyConnected3NodeSpec: the ends of a broken link go, the third one stays',
  { nodes: 3, seeds: 2 },
  brokenLinks(['bc'], 'a'),
)

simulation(
  'IndirectlyConnected5NodeSpec: with a split besides, only who is neither cut off nor an end stays',
  { nodes: 5, seeds: 2 },
  brokenLinks(['bc', 'da', 'db', 'dc', 'ea', 'eb', 'ec'], 'a'),
)

simulation(
  'DownAllIndirectlyConnected5NodeSpec: when every node is an end of a broken link, all go',
  { nodes: 5, seeds: 2 },
  brokenLinks(['ab', 'cd', 'ea'], ''),
)

simulation(
  'two parts that both reach a bridge go, and the bridge stays',
  { nodes: 5, seeds: seeds(3, 2) },
  bridge,
)

simulation(
  'of three parts the one with a majority stays, or none',
  { nodes: 5, seeds: seeds(3, 2) },
  threeParts,
)

simulation(
  'DownAllUnstable5NodeSpec: all go when reachability does not become stable',
  { nodes: 5, seeds: 2 },
  unstable,
)

const leaseMajority = {
  nodes: 5,
  settings: {
    downing: { strategy: 'LeaseMajority', lease: (node) => leases.for(node) },
  },
} as const satisfies Parameters<typeof simulation>[1]

simulation(
  'LeaseMajority5NodeSpec: the larger part gets the lease and stays',
  { ...leaseMajority, seeds: seeds(3, 2) },
  leaseSplit('Nobody'),
)

simulation(
  'LeaseMajority5NodeSpec: the smaller part stays when the larger one cannot have the lease',
  { ...leaseMajority, seeds: 2 },
  leaseSplit('Larger'),
)

simulation(
  'LeaseMajority5NodeSpec: nobody stays when nobody answers about the lease',
  { ...leaseMajority, seeds: 2 },
  leaseSplit('All', 'IsSilent'),
)

simulation(
  'SurviveNetworkInstabilitySpec: splits that are over before a decision remove nobody',
  { nodes: 5, seeds: seeds(3, 2) },
  shortSplits,
)

simulation(
  'whatever is cut, there are never two clusters for longer than it may take to decide',
  { nodes: 5, seeds: seeds(6, 2) },
  anySplit,
)
