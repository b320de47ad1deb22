import { faults } from '@troupe/testkit/simulation'
import { simulation } from '../kits/simulation.ts'
import {
  cleanSplit,
  healedCore,
  joiningInSplit,
  leaving,
  longStandstill,
  ownStandstill,
  restartWhileJoining,
  reunion,
  shortSplit,
  shortStandstill,
} from './membership-stories.ts'
import { seeds } from './seeds.ts'

simulation(
  'after a minute of faults, all nodes agree on the membership again (StressSpec)',
  { nodes: 5, seeds: seeds(100) },
  reunion,
)

simulation(
  'all nodes agree on the membership again after faults of every kind, even if actors are scheduled in random order',
  { nodes: 5, seeds: seeds(100), drawsTurns: true },
  (world) => reunion(world, faults.kinds),
)

simulation(
  'when only a majority of the nodes recovers from faults, those nodes continue as one cluster without the others',
  { nodes: 5, seeds: seeds(50), drawsTurns: true, failedSeeds: [270040011] },
  healedCore,
)

simulation(
  'after a partition into two sides, only the larger side survives, and the other side shuts itself down',
  { nodes: 5, seeds: seeds(100) },
  cleanSplit,
)

simulation(
  'after a partition into equal halves, the half with the lowest address survives',
  { nodes: 4, arbiter: false, seeds: seeds(50) },
  cleanSplit,
)

simulation(
  'a short partition removes no member',
  { nodes: 5, seeds: seeds(100), failedSeeds: [270040002] },
  shortSplit,
)

simulation(
  'a node that restarts during a partition is not admitted until the partition heals',
  { nodes: 5, arbiter: false, seeds: seeds(100) },
  joiningInSplit,
)

simulation(
  'a node that restarts while joining becomes a member, and its two incarnations are never Up at the same time',
  { nodes: 4, arbiter: false, seeds: seeds(50) },
  restartWhileJoining,
)

simulation(
  'nodes that leave gracefully are never downed on a slow network, and with downing not even if links break',
  { nodes: 5, seeds: seeds(100), failedSeeds: [270040018, 270040046, 270040098] },
  leaving,
)

simulation(
  'a node whose process pauses for less than acceptablePauseMs is not marked unreachable',
  { nodes: 5, seeds: seeds(100) },
  shortStandstill,
)

simulation(
  'a node does not mark other nodes unreachable because of its own process pause',
  { nodes: 5, arbiter: false, seeds: seeds(25) },
  ownStandstill,
)

simulation(
  'a node that was removed during a long process pause shuts down when it resumes',
  { nodes: 5, seeds: seeds(100) },
  longStandstill,
)
