import { type ActorRef, Behaviors } from '@troupe/actor'
import { ClusterSharding, EntityType, type Shards } from '@troupe/sharding'
import type { SimulatedNode } from '@troupe/testkit/cluster'
import type { Simulation } from '@troupe/testkit/simulation'

interface Job {
  readonly workMs: number
  /** The entities to ask after the work: each asks the next. */
  readonly chain: readonly string[]
  readonly from?: string
  readonly n?: number
  readonly payload?: string
  readonly replyTo?: ActorRef<'Done'>
}

/**
 * Slow, async orders await other entities, in their own shard and in others, and meters receive large
 * messages, while one node leaves gracefully, rejoins and gets shards back. Throws if an ask fails, a
 * message is lost or reordered, an entity runs twice, or the rebalance does not complete under load.
 * `backlog`: how many slow messages each node sends to each meter just before the leave.
 */
export async function busyEntities(world: Simulation, depth: 1 | 2, backlog = 0): Promise<void> {
  const { clock, nodes, random } = world
  const draws = random('jobs')
  const faults: string[] = []
  const live = new Set<string>()
  const received = new Map<string, number>()
  const regions = new Map<string, Shards<Job>>()
  const ask = async (node: string, id: string, job: Job): Promise<void> => {
    await regions
      .get(node)
      ?.entityRef(id)
      .ask<'Done'>((replyTo) => ({ ...job, replyTo }), { timeoutMs: 20_000 })
      .catch((error: unknown) => faults.push(String(error)))
  }
  await world.onStart(({ name, system }) => {
    const type = EntityType.create<Job>(
      'shop',
      ({ id }) => {
        if (live.has(id)) faults.push(`${id} runs twice`)
        live.add(id)
        return Behaviors.receive<Job>(
          async ({ workMs, chain: [next, ...chain], from, n, replyTo }) => {
            await clock.advance(workMs)
            if (next !== undefined) await ask(name, next, { workMs: 2, chain })
            if (n !== undefined) {
              const last = received.get(`${from} ${id}`) ?? 0
              if (n !== last + 1) faults.push(`${id} got ${n} after ${last} from ${from}`)
              received.set(`${from} ${id}`, n)
            }
            replyTo?.tell('Done')
            return Behaviors.same
          },
          ({ type: signal }) => {
            if (signal === 'PostStop') live.delete(id)
            return Behaviors.same
          },
        )
      },
      { shardBy: (id) => id.split('/')[0] ?? id },
    )
    const settings = { shards: 12, movesShareMax: 0.5, passivateAfterMs: 400 }
    regions.set(name, ClusterSharding.get(system).start(type, { settings }))
  })

  const leaver = nodes[draws.below(nodes.length)] as SimulatedNode
  const senders = nodes.filter((node) => node !== leaver).map(({ name }) => name)
  const tenant = (): string => `t${draws.below(TENANTS)}`
  const asks: Promise<void>[] = []
  const sent = new Map<string, number>()
  let isOver = false
  const traffic = (async () => {
    while (!isOver) {
      for (const from of senders) {
        const own = tenant()
        const stock = `${draws.below(2) === 0 ? own : tenant()}/stock`
        const chain = depth === 1 ? [stock] : [`${tenant()}/payment-${asks.length}`, stock]
        asks.push(ask(from, `${own}/order-${asks.length}`, { workMs: draws.below(1_000), chain }))
        const meter = `${own}/meter`
        const n = (sent.get(`${from} ${meter}`) ?? 0) + 1
        sent.set(`${from} ${meter}`, n)
        regions.get(from)?.entityRef(meter).tell({ workMs: 5, chain: [], from, n, payload: LARGE })
      }
      await clock.advance(100)
    }
  })()

  await clock.advance(2_000 + draws.below(1_000))
  for (const { name: from } of backlog > 0 ? nodes : []) {
    for (let i = 0; i < backlog * TENANTS; i++) {
      const meter = `t${i % TENANTS}/meter`
      const n = (sent.get(`${from} ${meter}`) ?? 0) + 1
      sent.set(`${from} ${meter}`, n)
      regions
        .get(from)
        ?.entityRef(meter)
        .tell({ workMs: draws.below(400), chain: [], from, n })
    }
  }
  await leaver.stop()
  await leaver.start()
  const hasShards = (): boolean => (regions.get(leaver.name)?.state.shards.length ?? 0) >= 2
  await clock.until(hasShards, '30s', 'a rebalance under load')
  isOver = true
  await traffic
  await Promise.all(asks)
  await clock.advance(5_000 + backlog * 600)

  for (const [key, n] of sent) if (received.get(key) !== n) faults.push(`${key}: ${n} is missing`)
  if (faults.length > 0) throw new Error(faults.slice(0, 3).join('\n'))
}

const TENANTS = 12
const LARGE = 'x'.repeat(100_000)
