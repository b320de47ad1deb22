import { type AppNode, defineApp } from 'troupe'
import { type ActorRef, type Behavior, Behaviors } from 'troupe/actor'
import { DurableState, Effect, EventSourced } from 'troupe/persistence'
import { GCounterKey, LWWMapKey } from 'troupe/replicator'
import { verify } from '../harness/measure.ts'
import { storeKinds } from '../stores.ts'
import { type OpenNode, openNode, STORES } from './app-node.ts'
import { atSize } from './baselines.ts'
import { storeBaseline } from './io-baselines.ts'
import {
  constant,
  fill,
  group,
  type Item,
  item,
  linear,
  names,
  PATIENT,
  pick,
  times,
} from './operation.ts'

/** Stores `items` if there are any, and replies with the number of stored items. */
type Command = { readonly items: Item[]; readonly replyTo: ActorRef<number> }

const durable = (id: string) =>
  DurableState.behavior<Command, Item[]>({
    id,
    empty: [],
    onCommand: (_, { items, replyTo }) =>
      Effect.persist(items, ({ length }) => replyTo.tell(length)),
  })

const sourced = (id: string) =>
  EventSourced.behavior<Command, Item, number>({
    id,
    empty: 0,
    onCommand: (count, { items: [event], replyTo }) =>
      event === undefined
        ? Effect.reply(replyTo, count)
        : Effect.persist(event, (next) => replyTo.tell(next)),
    onEvent: (count) => count + 1,
    snapshotEvery: 1e9,
  })

let started = 0
const newId = () => `actor-${started++}`

/** Starts an actor, which the returned `stop` ends. */
function spawn({ system }: Pick<AppNode<unknown>, 'system'>, behavior: Behavior<Command>) {
  const stopped = Promise.withResolvers<void>()
  const parent = system.systemActorOf(
    Behaviors.setup<Command | 'Stop'>((context) => {
      const child = context.spawn(behavior)
      return Behaviors.receive(
        (message) =>
          message === 'Stop' ? Behaviors.stopped : (child.tell(message), Behaviors.same),
        () => (stopped.resolve(), Behaviors.same),
      )
    }),
    newId(),
  )
  return {
    store: (items: Item[]) => parent.ask<number>((replyTo) => ({ items, replyTo }), PATIENT),
    stop: () => (parent.tell('Stop'), stopped.promise),
  }
}

const app = defineApp({ name: 'persistence' })
const durableApp = defineApp({ name: 'durable-keys', durableKeys: ['*'] })

export const persistence = STORES.map((kind) => {
  const many = storeBaseline(kind)
  const one = atSize(1, many)
  return group<OpenNode<unknown>>(`persistence-${kind}`, (scope) => openNode(app, kind, scope), [
    linear('DurableState, persist', 10, many, (size, _, { node }) => {
      const [actor, items] = [spawn(node, durable(newId())), times(size, item)]
      return async () => verify('items', await actor.store(items), size)
    }),
    constant('EventSourced, persist after events', 10, one, async (size, _, { node }) => {
      const actor = spawn(node, sourced(newId()))
      await fill(size, (i) => actor.store([item(i)]))
      return async (i) => verify('events', await actor.store([item(i)]), size + i + 1)
    }),
    linear('EventSourced, recover', 10, many, async (size, _, { node }) => {
      const behavior = sourced(newId())
      let actor = spawn(node, behavior)
      await fill(size, (i) => actor.store([item(i)]))
      return async () => {
        await actor.stop()
        actor = spawn(node, behavior)
        verify('events', await actor.store([]), size)
      }
    }),
  ])
})

export const durableKeys = storeKinds().map((kind) => {
  const one = atSize(1, storeBaseline(kind))
  return group<OpenNode<unknown>>(
    `durable-keys-${kind}`,
    (scope) => openNode(durableApp, kind, scope),
    [
      constant('update among entries', 100, one, async (size, _, { node: { data } }) => {
        const [key, keys] = [LWWMapKey.create<string, Item>(newId()), names(size)]
        await data.update(key, (map) => keys.forEach((name) => map.put(name, item(-1))))
        return async (i) =>
          verify(
            'reply',
            (await data.update(key, (map) => map.put(pick(keys, i), item(i)))).type,
            'UpdateSuccess',
          )
      }),
      constant('update among keys', 20, one, async (size, _, { node: { data } }) => {
        const keys = names(size).map((name) => GCounterKey.create(name))
        const step = async (i: number) =>
          verify(
            'reply',
            (await data.update(pick(keys, i), (counter) => counter.increment())).type,
            'UpdateSuccess',
          )
        await fill(size, step)
        return step
      }),
    ],
  )
})
