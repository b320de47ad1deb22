import { actor, type App, defineApp, type NodeContext, refOf } from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import { ClusterSingleton } from 'troupe/cluster'
import { expect, it } from 'vitest'
import { seeds } from './seeds.ts'
import { simulateBoth } from './simulate-both.ts'

type Command = { type: 'Tick' } | { type: 'Where'; replyTo: ActorRef<string> }
let instances = 0
let overlaps: string[] = []

/** Notes each tick that an instance handles after a later one has started. */
const office = ({ name }: NodeContext) =>
  Behaviors.setup<Command>(({ timers }) => {
    const instance = ++instances
    timers.startTimerWithFixedDelay('tick', { type: 'Tick' }, 250)
    return Behaviors.receive((message) => {
      if (instance < instances) overlaps.push(name)
      if (message.type === 'Where') message.replyTo.tell(name)
      return Behaviors.same
    })
  })

const Office = actor('office', office, { singleton: true })
const without = defineApp({ name: 'shop', entities: {} })
const declared = { ...without, actors: [Office] }
const byHand = defineApp({
  ...without,
  async setup(node) {
    const singletons = ClusterSingleton.get(node.system)
    await new Promise((resolve) => setTimeout(resolve, 8_000))
    singletons.init({ name: 'office', behavior: () => office(node) })
  },
})

it('a singleton never has two instances at once while deploys add and remove it under faults', async () => {
  await simulateBoth(without, { name: 'app singletons', nodes: 4, seeds: seeds(20) }, async (t) => {
    overlaps = []
    const releases: App<object>[] = [without, declared, declared, byHand]
    const faults = t.faults({ duration: '90s', store: false })
    for (let step = 0; step < 8; step++)
      await t.deploy(releases[t.random.below(4)]!, { nodes: [t.nodes[t.random.below(4)]!] })
    await faults
    await t.deploy(declared, { nodes: ['a', 'b'] })
    // A singleton from `init` does not search, so it waits for older nodes that lack it.
    await t.deploy(without, { nodes: ['c', 'd'] })
    expect(await request(refOf(t.nodes[1], Office), { type: 'Where' }, { timeoutMs: 60_000 })).toBe(
      'a',
    )
    expect(overlaps).toEqual([])
  })
})
