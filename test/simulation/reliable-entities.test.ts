import { Behaviors } from '@troupe/actor'
import { localClusterSettings } from '@troupe/cluster'
import { expect, it } from 'vitest'
import { simulation } from '../kits/simulation.ts'
import { runSimulation } from '../kits/simulator.ts'
import { everyOrderIsDone, everyOrderIsDoneOnce } from './reliable-entities.ts'
import { seeds } from './seeds.ts'

const WORLD = { nodes: 4, settings: localClusterSettings() }

simulation(
  "every message that a sender's durable queue confirmed as stored reaches its entity, despite partitions and crashes",
  { ...WORLD, seeds: seeds(50) },
  (world) => everyOrderIsDone(world),
)

simulation(
  'without link failures or crashes, every message reaches its entity once and in order while shards move',
  { ...WORLD, seeds: seeds(50) },
  (world) => everyOrderIsDoneOnce(world),
)

it('the reliable delivery simulation detects an entity that confirms a message before processing it', async () => {
  const { error } = await runSimulation(1, WORLD, (world) =>
    everyOrderIsDone(world, {
      around: (desk) =>
        Behaviors.intercept(desk, {
          aroundReceive: (message, _context, receive) => {
            if (message.type === 'Delivery') {
              message.confirmTo.tell({ type: 'Confirmed', seqNr: message.seqNr })
            }
            return receive(message)
          },
        }),
    }),
  )

  expect(String(error)).toContain('never done')
})
