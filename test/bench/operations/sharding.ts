import { Behaviors } from 'troupe/actor'
import { ClusterSingleton } from 'troupe/cluster'
import { ClusterSharding, EntityType, type Shards } from 'troupe/sharding'
import { verify } from '../harness/measure.ts'
import { askEcho, type Echo, echo } from './actors.ts'
import { emitToAll, jsonItems, oneTurn } from './baselines.ts'
import {
  Arrivals,
  constant,
  fill,
  group,
  type Item,
  item,
  linear,
  names,
  PATIENT,
  pick,
  type Prepare,
  type Step,
  times,
} from './operation.ts'
import { openNodes } from './replicator.ts'

const stops = new Arrivals()
/** Passivates after a negative number. */
const Echoes = EntityType.create<Echo>('echo', (entity) =>
  Behaviors.receive(({ n, replyTo }) => {
    replyTo.tell(n)
    if (n >= 0) return Behaviors.same
    entity.passivate()
    return Behaviors.receiveSignal(() => (stops.add(), Behaviors.same))
  }),
)

/** The size is the number of running sharded actors. */
const amongActors =
  (
    length: number,
    prepare: (shards: Shards<Echo>, ids: string[]) => Step,
    rememberEntities = false,
  ): Prepare<unknown> =>
  async (size, scope) => {
    const [nodes, ids] = [await openNodes(length, scope), names(size)]
    const [shards] = times(length, (i) =>
      ClusterSharding.get(nodes.system(i)).start(Echoes, { rememberEntities }),
    )
    await fill(size, (i) => askEcho(shards!.entityRef(ids[i]!), i))
    return prepare(shards!, ids)
  }

const ask =
  (shards: Shards<Echo>, ids: string[]): Step =>
  (i) =>
    askEcho(shards.entityRef(pick(ids, i)), i)
const cycle =
  (shards: Shards<Echo>, ids: string[]): Step =>
  async (i) => {
    await askEcho(shards.entityRef(pick(ids, i)), -1)
    await stops.take()
    await askEcho(shards.entityRef(pick(ids, i)), i)
  }

export const sharding = group('sharding', () => {}, [
  constant('ask, among actors', 100, oneTurn, amongActors(1, ask)),
  constant('ask on two nodes, among actors', 100, oneTurn, amongActors(2, ask)),
  constant('passivate and start, among actors', 100, oneTurn, amongActors(1, cycle)),
  constant(
    'passivate and start, among remembered actors',
    100,
    oneTurn,
    amongActors(1, cycle, true),
  ),
  linear(
    'ask all on two nodes',
    50,
    emitToAll,
    amongActors(
      2,
      (shards, ids) => () => Promise.all(ids.map((id, i) => askEcho(shards.entityRef(id), i))),
    ),
  ),
  linear('ask with items on two nodes', 10, jsonItems, async (size, scope) => {
    const [nodes, items] = [await openNodes(2, scope), times(size, item)]
    const Counts = EntityType.create<Echo & { items: Item[] }>('count', () =>
      Behaviors.receive((message) => (message.replyTo.tell(message.items.length), Behaviors.same)),
    )
    ClusterSharding.get(nodes.system(0)).start(Counts)
    const ref = ClusterSharding.get(nodes.system(1))
      .start(Counts, { mayHost: false })
      .entityRef('one')
    return async (n) =>
      verify('items', await ref.ask<number>((replyTo) => ({ n, items, replyTo }), PATIENT), size)
  }),
  linear('ask a singleton from another node, all at once', 5, emitToAll, async (size, scope) => {
    const nodes = await openNodes(2, scope)
    const [, proxy] = times(2, (i) =>
      ClusterSingleton.get(nodes.system(i)).init({ name: 'echo', behavior: () => echo }),
    )
    return () => Promise.all(times(size, (i) => askEcho(proxy!, i)))
  }),
])
