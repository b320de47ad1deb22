import { type AppNode, defineApp, serveEdge } from 'troupe'
import { type Edge, GCounterKey, memoryStorage, openEdge, ORSetKey } from 'troupe/edge'
import { verify } from '../harness/measure.ts'
import { openNode, openServer } from './app-node.ts'
import { atSize, jsonItem, mapGet } from './baselines.ts'
import { bareSocket } from './io-baselines.ts'
import {
  Arrivals,
  constant,
  fill,
  group,
  type Item,
  item,
  linear,
  PATIENT,
  pick,
  type Prepare,
  type Step,
  times,
} from './operation.ts'

const app = defineApp({
  name: 'edge',
  edge: {
    read: [GCounterKey.create('views/*'), ORSetKey.create('items/*')],
    write: [GCounterKey.create('views/*')],
    authorize: () => true,
  },
})

interface Env {
  readonly node: AppNode<unknown>
  readonly url: string
}

let created = 0
const newCounter = () => GCounterKey.create(`views/${created++}`)
type Counter = ReturnType<typeof newCounter>

async function openClient(url: string, scope: AsyncDisposableStack): Promise<Edge> {
  return scope.adopt(await openEdge(url, { storage: memoryStorage() }), (client) => client.close())
}

async function newSet({ data }: Env['node'], size: number) {
  const key = ORSetKey.create<Item>(`items/${created++}`)
  await data.update(key, (set) => times(size, (n) => set.add(item(n))))
  return key
}

const increment = (client: Edge, key: Counter) =>
  client.update(key, (counter) => counter.increment())

/** The size is the number of counters that the client has written and subscribed to. */
const amongKeys =
  (prepare: (client: Edge, keys: Counter[], env: Env) => Step): Prepare<Env> =>
  async (size, scope, env) => {
    const [client, keys] = [await openClient(env.url, scope), times(size, newCounter)]
    for (const key of keys) client.subscribe(key)
    await fill(size, (i) => increment(client, keys[i]!))
    await client.whenSynced(PATIENT)
    return prepare(client, keys, env)
  }

async function open(scope: AsyncDisposableStack): Promise<Env> {
  const { node } = await openNode(app, 'lmdb', scope)
  const { server, url } = await openServer(scope)
  serveEdge(node, server)
  return { node, url }
}

export const edge = group('edge', open, [
  constant(
    'read, among keys',
    2,
    mapGet,
    amongKeys((client, keys) => (i) => verify('views', client.read(pick(keys, i))?.value, 1)),
  ),
  constant(
    'update offline, among keys',
    2,
    jsonItem,
    amongKeys((client, [key]) => {
      client.disconnect()
      return async (i) => (
        await increment(client, key!),
        verify('unsynced', client.unsynced(key!), i + 1)
      )
    }),
  ),
  constant(
    'update and sync, among keys',
    2,
    atSize(1, bareSocket),
    amongKeys((client, [key], { node }) => async (i) => {
      await increment(client, key!)
      await client.whenSynced(PATIENT)
      verify('views', node.data.read(key!)?.value, i + 2)
    }),
  ),
  linear('connect and load a set', 50, bareSocket, async (size, _, { node, url }) => {
    const key = await newSet(node, size)
    return async () => {
      await using scope = new AsyncDisposableStack()
      const client = await openClient(url, scope)
      client.subscribe(key)
      await client.whenSynced(PATIENT)
      verify('items', client.read(key)?.size, size)
    }
  }),
  constant(
    'receive a change, among elements',
    50,
    atSize(1, bareSocket),
    async (size, scope, { node, url }) => {
      const [client, key, arrivals] = [
        await openClient(url, scope),
        await newSet(node, size),
        new Arrivals(),
      ]
      let expected = size
      client.subscribe(
        key,
        () => void (client.read(key)?.size === expected && ((expected = -1), arrivals.add())),
      )
      await arrivals.take()
      return async (i) => {
        expected = size - 1 + (i % 2)
        await node.data.update(key, (set) => (i % 2 === 0 ? set.remove(item(0)) : set.add(item(0))))
        node.data.flushChanges()
        await arrivals.take()
      }
    },
  ),
])
