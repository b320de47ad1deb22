import { actor, defineApp, entity } from 'troupe'
import { type ActorRef, Behaviors } from 'troupe/actor'
import { ClusterSingleton } from 'troupe/cluster'
import { GCounterKey, writeLocal, writeMajority } from 'troupe/replicator'
import { EntityType } from 'troupe/sharding'

interface Command {
  readonly type: string
  readonly replyTo?: ActorRef<unknown>
}

const counter = () =>
  Behaviors.setup<Command>((context) => {
    const { timers, self } = context
    context.spawn(Behaviors.ignore, 'helper')
    let count = 0
    timers.startTimerWithFixedDelay('flush', { type: 'Flush' }, 3_600_000)
    return Behaviors.receive(({ type, replyTo }) => {
      if (type === 'Hang') return new Promise<never>(() => {})
      if (type === 'Throw') throw new Error('out of stock')
      if (type === 'Add') count++
      if (type !== 'Flush') replyTo?.tell(type === 'Self' ? { self } : count)
      return Behaviors.same
    })
  })

export const votes = GCounterKey.create('votes')

const voting = actor<Command>('voting', ({ data }) =>
  Behaviors.receive<Command>(async ({ type, replyTo }) => {
    if (type === 'Throw') throw new Error('out of stock')
    const consistency = type === 'Majority' ? writeMajority({ timeoutMs: 1_000 }) : writeLocal
    const result = await data.update(votes, (count) => count.increment(), { consistency })
    replyTo?.tell(result.type)
    return Behaviors.same
  }),
)

export default defineApp({
  name: 'poll',
  entities: {
    gauge: EntityType.create<Command>('gauge', counter),
    stored: entity('stored', { state: 0, methods: { add: (self) => ++self.state } }),
  },
  actors: [voting],
  setup({ system }) {
    ClusterSingleton.get(system).init({ name: 'billing', behavior: counter })
  },
})
