import { faults, simulation } from '@troupe/testkit/simulation'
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
  'after a minute of faults all nodes agree on one membership again (StressSpec)',
  { nodes: 5, seeds: seeds(100) },
  reunion,
)

simulation(
  'the same holds for faults of every kind there is, whichever actor has the next turn',
  { nodes: 5, seeds: seeds(100), drawsTurns: true },
  (world) => reunion(world, faults.kinds),
)

simulation(
  'when only a majority is healed, it goes on without those that stay dead',
  { nodes: 5, seeds: seeds(50), drawsTurns: true },
  healedCore,
)

simulation(
  'of two parts of a split cluster exactly one stays, and the other ends by itself',
  { nodes: 5, seeds: seeds(100) },
  cleanSplit,
)

simulation(
  'of two halves of a split cluster the one with the lowest address stays',
  { nodes: 4, seeds: seeds(50) },
  cleanSplit,
)

simulation('nobody is removed for a short split', { nodes: 5, seeds: seeds(100) }, shortSplit)

simulation(
  'nobody is let in while the net is split',
  { nodes: 5, seeds: seeds(100) },
  joiningInSplit,
)

simulation(
  'of two incarnations that were let in at one address only the living one becomes a member',
  { nodes: 4, seeds: seeds(50) },
  restartWhileJoining,
)

simulation(
  'nodes that leave are let go in order, and never taken for dead',
  { nodes: 5, seeds: seeds(100) },
  leaving,
)

simulation(
  'a node that stands still for less than the tolerated pause is not called unreachable',
  { nodes: 5, seeds: seeds(100) },
  shortStandstill,
)

simulation(
  'a node that stood still does not take its own silence for that of others',
  { nodes: 5, seeds: seeds(25) },
  ownStandstill,
)

simulation(
  'a node that stood still until it was removed ends when it goes on',
  { nodes: 5, seeds: seeds(100) },
  longStandstill,
)
