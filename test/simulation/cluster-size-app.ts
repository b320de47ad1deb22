/** The app of "Cluster size" in docs/reference/benchmarks.md, for simulated nodes and for processes. */
import { actor, defineApp, entity } from 'troupe'
import { type ActorRef, Behaviors } from 'troupe/actor'
import { GCounterKey } from 'troupe/replicator'

export const ENTITIES = 200
export const KEYS = Array.from({ length: 20 }, (_, i) => GCounterKey.create(`starts-${i}`))

export type Ping = { replyTo: ActorRef<null> }

export const Single = actor<Ping>(
  'single',
  () => Behaviors.receive(({ replyTo }) => (replyTo.tell(null), Behaviors.same)),
  { singleton: true },
)
const counter = entity('counter', { state: 0, methods: { add: (self) => ++self.state } })

export default defineApp({
  name: 'sized',
  entities: { counter },
  actors: [Single],
  async setup({ data }) {
    await Promise.all(KEYS.map((key) => data.update(key, (starts) => starts.increment(1))))
  },
})
