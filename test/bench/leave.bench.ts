import { setImmediate as turn } from 'node:timers/promises'
import { type ActorRef, Behaviors, defineApp, EntityType, refOf, request, start } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import type { Figure, Suite } from './harness/bench-case.ts'
import { ratioAtMost } from './harness/goals.ts'
import { verify } from './harness/measure.ts'

/** The graceful stop of a node with idle sharded actors. The simulator charges no CPU time, so it cannot show this. */
export const suite: Suite = ({ quick }) => {
  const few = quick ? 1_000 : 10_000
  return [1, 10, 30].map((times) => ({
    name: `actors-${times * few}`,
    unit: 'µs of CPU/actor',
    ours: () => leave(times * few),
    raw: () => leave(few),
    rawName: `${few.toLocaleString('en')} actors`,
    goals: [ratioAtMost(1.5)],
    rounds: { rounds: 3, warmUps: 1 },
  }))
}

const Cart = EntityType.create<{ type: 'Add'; replyTo: ActorRef<number> }>('cart', () => {
  let count = 0
  return Behaviors.handle({ Add: () => ++count })
})
const app = defineApp({ name: 'shop', entities: { cart: Cart } })

/** Both nodes run in this process, on real sockets. The second joins just before the first stops, and takes its shards. */
async function leave(count: number): Promise<Figure> {
  const complaints: string[] = []
  const complain = (_: object, phrase: string) => void complaints.push(phrase)
  const logger = {
    trace() {},
    debug() {},
    info() {},
    warn: complain,
    error: complain,
    child: () => logger,
  }
  const store = memoryStore()
  // A rebalance would move some of the actors before the measurement, and the timeout would cut a slow one short.
  const join = (seeds: string[]) =>
    start(app, {
      store,
      logger,
      cluster: { host: '127.0.0.1', port: 0, seeds },
      sharding: { rebalanceMs: 3_600_000, leaveTimeoutMs: 60_000 },
    })
  const first = await join([])
  const add = (node: typeof first, id: number) =>
    request(refOf(node, Cart, `c${id}`), { type: 'Add' })
  for (let id = 0; id < count; id += 1_000, await turn())
    await Promise.all(Array.from({ length: 1_000 }, (_, i) => add(first, id + i)))
  await using second = await join([first.cluster.self.address])
  verify('a running actor', await add(second, 0), 2)

  const { actorsStopped } = first.system.metrics
  const [cpuBefore, beganAt] = [process.cpuUsage(), performance.now()]
  await first.stop()
  const [{ user, system }, leaveMs] = [process.cpuUsage(cpuBefore), performance.now() - beganAt]

  verify(
    'all actors were stopped',
    first.system.metrics.actorsStopped - actorsStopped >= count,
    true,
  )
  verify('warnings', complaints.join(), '')
  verify('a new instance on the second node', await add(second, count - 1), 1)
  const handOff = first.system.coordinatedShutdown.reports.find(
    ({ phase }) => phase === 'cluster-sharding-shutdown-region',
  )
  return { value: (user + system) / count, also: { leaveMs, handOffMs: handOff!.tookMs } }
}
