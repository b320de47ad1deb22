import { localClusterSettings } from '@troupe/cluster'
import { memoryStore, type PersistenceStore, type Write } from '@troupe/persistence'
import { expect, it } from 'vitest'
import { simulation } from '../kits/simulation.ts'
import { runSimulation } from '../kits/simulator.ts'
import { everyDepositCountsOnce } from './durable-bank.ts'
import { seeds } from './seeds.ts'

const WORLD = { nodes: 3, settings: localClusterSettings() }

simulation(
  'every deposit to a durable account counts exactly once, despite store failures and crashes of all nodes',
  { ...WORLD, seeds: seeds(10, 3) },
  (world) => {
    const draws = world.random('store')
    const fault = () => (['FailsBefore', 'FailsAfter'] as const)[draws.below(40)]
    return everyDepositCountsOnce(world, memoryStore({ fault }))
  },
)

it('the durable bank simulation fails when the store acknowledges some writes without storing them', async () => {
  const store = memoryStore()
  let writes = 0
  const write = (change: Write) =>
    ++writes % 20 === 0 ? Promise.resolve({ type: 'Written' } as const) : store.write(change)
  const forgetful: PersistenceStore = {
    name: 'forgetful',
    open: () => store.open(),
    load: (id, epoch) => store.load(id, epoch),
    events: (...query) => store.events(...query),
    write,
    ids: (query) => store.ids(query),
    close: () => store.close(),
  }
  const { error } = await runSimulation(1, WORLD, (world) =>
    everyDepositCountsOnce(world, forgetful),
  )

  expect(String(error)).toContain('to deeply equal')
})
