/**
 * A node that hosts a crowd of entities: `crowd-node.ts PORT SEEDS`. Does what its parent says, and answers
 * when that is done.
 */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { type ActorRef, ActorSystem, Behaviors } from '@troupe/actor'
import { Cluster, localClusterSettings } from '@troupe/cluster'
import { ClusterSharding, EntityType } from '@troupe/sharding'
import type { CrowdOrder, CrowdReport } from './crowd.ts'

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void
/** Questions that are open at the same time. */
const ASKERS = 500

const [port = '', seeds = ''] = process.argv.slice(2)
const silence = { trace() {}, debug() {}, info() {}, warn() {}, error() {}, child: () => silence }
const system = ActorSystem.create(Behaviors.empty, 'crowd', { logger: silence })
interface Greeting {
  readonly type: 'Greeting'
  readonly replyTo: ActorRef<number>
}
const person = (heard = 0): ReturnType<typeof Behaviors.receive<Greeting>> =>
  Behaviors.receive(({ replyTo }) => {
    replyTo.tell(heard + 1)
    return person(heard + 1)
  })
const cluster = await Cluster.start(system, {
  ...localClusterSettings(),
  port: Number(port),
  seeds: seeds.split(','),
})
const crowd = ClusterSharding.get(system).start(
  EntityType.create<Greeting>('person', () => person()),
  { settings: { passivateAfterMs: 0, hostsMin: 3, rebalanceMs: 1_000 } },
)
await cluster.whenUp({ timeoutMs: 60_000 })

process.on('message', (order: CrowdOrder) => {
  if (order.type === 'Greet') void greet(order).then(report)
  else {
    if (order.type === 'Weigh') collect()
    report()
  }
})
process.once('disconnect', () => process.exit())
report()

/** Asks every entity from `from` on, up to `to`; they start with that. */
async function greet({ from, to }: CrowdOrder & { readonly type: 'Greet' }): Promise<void> {
  let next = from
  const asker = async (): Promise<void> => {
    while (next < to) {
      const ref = crowd.entityRef(`person-${next++}`)
      await ref.ask<number>((replyTo) => ({ type: 'Greeting', replyTo }), { timeoutMs: 60_000 })
    }
  }
  await Promise.all(Array.from({ length: ASKERS }, asker))
}

function report(): void {
  const { entities, shards } = crowd.state
  const { members } = cluster.state
  const said: CrowdReport = {
    upMembers: members.filter(({ status }) => status === 'Up').length,
    entities,
    shards: shards.length,
    heapBytes: process.memoryUsage().heapUsed,
  }
  process.send?.(said)
}
