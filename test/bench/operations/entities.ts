import { type AppNode, serveGateway, serveLive } from 'troupe'
import { connect } from 'troupe/client'
import { verify } from '../harness/measure.ts'
import { type OpenNode, openNode, openServer, type StoreKind, STORES } from './app-node.ts'
import { atSize } from './baselines.ts'
import { bareHttp, bareSocket, storeBaseline } from './io-baselines.ts'
import {
  type Baseline,
  constant,
  fill,
  type Group,
  group,
  item,
  linear,
  names,
  type Operation,
  pick,
  type Prepare,
  type Step,
  times,
} from './operation.ts'
import { Prices, shopApp, work } from './shop-app.ts'

type Client = AppNode<typeof shopApp.entities>['client']
type Shop = ReturnType<Client['shop']>

/** `client` is the interface that is timed. `node` prepares the data. */
interface Env extends OpenNode<typeof shopApp.entities> {
  readonly client: Client
}

let ids = 0
const newId = () => `id-${ids++}`
const HOUR_MS = 3_600_000
const lengthOf = async (items: AsyncIterable<unknown>) => (await Array.fromAsync(items)).length

interface Subject extends Env {
  readonly size: number
  readonly id: string
  readonly keys: string[]
  readonly scope: AsyncDisposableStack
}

/** Prepares a new shop, which `setUp` brings to the size. */
const onShop =
  (
    setUp: (shop: Shop, size: number) => unknown,
    prepare: (shop: Shop, subject: Subject) => Step | Promise<Step>,
  ): Prepare<Env> =>
  async (size, scope, env) => {
    const id = newId()
    await setUp(env.node.client.shop(id), size)
    return prepare(env.client.shop(id), { ...env, size, id, keys: names(size), scope })
  }
const empty = () => {}
const withItems = (shop: Shop, size: number) => shop.grow('items', size)
const withStock = (shop: Shop, size: number) => shop.stock(size)
const withSales = (shop: Shop, size: number) => shop.sell(size)
const withReminders = (shop: Shop, size: number) => shop.plan(names(size), HOUR_MS)
const touch =
  (shop: Shop): Step =>
  async (i) =>
    verify('version', await shop.touch(), i + 1)

function iteratorOf<T>(items: AsyncIterable<T>, scope: AsyncDisposableStack): () => Promise<T> {
  const iterator = scope.adopt(
    items[Symbol.asyncIterator](),
    async (each) => void (await each.return?.()),
  )
  return async () => (await iterator.next()).value
}

/** Creates `size` lots. They are deleted afterwards, because the rows of a group share the index. */
function withLots(size: number, scope: AsyncDisposableStack, { node }: Env): Promise<void> {
  scope.defer(() => fill(size, (n) => node.client.lot(`lot-${n}`).close()))
  return fill(size, (n) => node.client.lot(`lot-${n}`).offer(`seller-${n % 2}`, n))
}

/** What every interface has. `many` moves as many items as the size says. */
const calls = (many: Baseline<Env>, one = atSize(1, many)): Operation<Env>[] => [
  constant('call, among entities', 10, one, async (size, _, { client, node }) => {
    const shops = times(size, newId)
    await fill(size, (i) => node.client.shop(shops[i]!).touch())
    return async (i) =>
      verify('version', await client.shop(shops[i % size]!).touch(), 2 + Math.floor(i / size))
  }),
  linear(
    'calls to one entity, all at once',
    1,
    many,
    onShop(
      empty,
      (shop, { size }) =>
        async (i) =>
          verify(
            'version',
            Math.max(...(await Promise.all(times(size, () => shop.touch())))),
            (i + 1) * size,
          ),
    ),
  ),
  linear(
    'call with items as argument and result',
    10,
    many,
    onShop(empty, (shop, { size }) => {
      const items = times(size, item)
      return async () => verify('items', (await shop.echo(items)).length, size)
    }),
  ),
  linear(
    'query that returns the items',
    10,
    many,
    onShop(
      withItems,
      (shop, { size }) =>
        async () =>
          verify('items', (await shop.items()).length, size),
    ),
  ),
  linear(
    'stream, read all',
    10,
    many,
    onShop(
      withSales,
      (_, { client, id, size }) =>
        async () =>
          verify('entries', await lengthOf(client.shop.stream(id, 'sales')), size),
    ),
  ),
  constant(
    'stream, read the last five',
    10,
    one,
    onShop(
      withSales,
      (_, { client, id }) =>
        async () =>
          verify('entries', await lengthOf(client.shop.stream(id, 'sales', { last: 5 })), 5),
    ),
  ),
  linear(
    'watch, a change for all watchers',
    1,
    many,
    onShop(empty, async (shop, { client, id, size, scope }) => {
      const watchers = times(size, () => iteratorOf(client.shop.watch(id).version(), scope))
      const expectAll = (version: number) =>
        Promise.all(watchers.map(async (next) => verify('version', await next(), version)))
      await expectAll(0)
      return (i) => Promise.all([shop.touch(), expectAll(i + 1)])
    }),
  ),
  linear(
    'watch the items, open and close',
    10,
    many,
    onShop(withItems, (_, { client, id, size }) => async () => {
      await using scope = new AsyncDisposableStack()
      verify('items', (await iteratorOf(client.shop.watch(id).items(), scope)()).length, size)
    }),
  ),
  linear(
    'follow, an entry for all followers',
    1,
    many,
    onShop(empty, (_, { client, node, id, size, scope }) => {
      const followers = times(size, () =>
        iteratorOf(client.shop.stream(id, 'sales', { follow: true }), scope),
      )
      return (i) =>
        Promise.all([
          node.client.shop(id).sell(1),
          ...followers.map(async (next) => verify('entry', (await next()).seq, i + 1)),
        ])
    }),
  ),
]

/** What a service has, and a user has not. */
const searches = (many: Baseline<Env>, one = atSize(1, many)): Operation<Env>[] => [
  constant(
    'call with an idempotency key, among receipts',
    10,
    one,
    onShop(empty, async (_, { client, node, id, size }) => {
      await fill(size, (i) => node.client.shop(id, { idempotencyKey: `old-${i}` }).touch())
      return async (i) =>
        verify(
          'version',
          await client.shop(id, { idempotencyKey: `new-${i}` }).touch(),
          size + i + 1,
        )
    }),
  ),
  constant('find a page of five, among entities', 10, one, async (size, scope, env) => {
    await withLots(size, scope, env)
    return async () =>
      verify(
        'found',
        await lengthOf(env.client.lot.find('bySeller', ['seller-1'], { limit: 5 })),
        5,
      )
  }),
  linear('find all', 10, many, async (size, scope, env) => {
    await withLots(size, scope, env)
    return async () =>
      verify('found', await lengthOf(env.client.lot.find('bySeller', [], { limit: size })), size)
  }),
  linear('list', 10, many, async (size, scope, env) => {
    await withLots(size, scope, env)
    return async () => {
      let listed = 0
      for await (const _id of env.client.lot.list()) if (++listed === size) break
      verify('ids', listed, size)
    }
  }),
]

/** What happens inside an entity, and so is the same through every interface. */
const parts = (many: Baseline<Env>, one = atSize(1, many)): Operation<Env>[] => [
  ...(['items', 'byKey', 'map'] as const).map((part) =>
    linear(
      `write a state with ${{ items: 'an array', byKey: 'a record', map: 'a Map' }[part]}`,
      10,
      many,
      onShop((shop, size) => shop.grow(part, size), touch),
    ),
  ),
  linear(
    'method that only reads the state',
    10,
    many,
    onShop(
      withItems,
      (shop, { size }) =>
        async () =>
          verify('items', await shop.peek(), size),
    ),
  ),
  constant(
    'query of one field',
    10,
    one,
    onShop(withItems, (shop) => async () => verify('version', await shop.version(), 0)),
  ),
  linear(
    'write and query',
    10,
    many,
    onShop(
      withItems,
      (shop) => async (i) => (await shop.touch(), verify('version', await shop.version(), i + 1)),
    ),
  ),
  constant(
    'collection, get',
    100,
    one,
    onShop(
      withStock,
      (shop, { size }) =>
        async (i) =>
          verify('item', (await shop.get(`key-${i % size}`))?.n, i % size),
    ),
  ),
  constant(
    'collection, delete and set',
    100,
    one,
    onShop(
      withStock,
      (shop, { keys }) =>
        async (i) =>
          verify('item', await shop.replace(pick(keys, i), i), i),
    ),
  ),
  constant(
    'collection, a page of five',
    100,
    one,
    onShop(
      withStock,
      (shop) => async () => verify('entries', await shop.scan({ after: 'key-5', limit: 5 }), 5),
    ),
  ),
  linear(
    'collection, read all',
    10,
    many,
    onShop(
      withStock,
      (shop, { size }) =>
        async () =>
          verify('entries', await shop.scan({}), size),
    ),
  ),
  linear(
    'collection, set and read in turn',
    5,
    many,
    onShop(
      empty,
      (shop, { size }) =>
        async () =>
          verify('entries', await shop.stockAndPage(size), size),
    ),
  ),
  linear('collection, fill and delete the entity', 10, many, (size, _, { client }) => async () => {
    const shop = client.shop(newId())
    await shop.stock(size)
    await shop.close()
    verify('entries', await shop.scan({}), 0)
  }),
  constant(
    'stream, append and trim',
    100,
    one,
    onShop(
      withSales,
      (shop, { size }) =>
        async (i) =>
          verify('entry', await shop.rotate(size), size + i + 1),
    ),
  ),
  linear(
    'stream, append many',
    10,
    many,
    onShop(
      empty,
      (shop, { size }) =>
        async (i) =>
          verify('entry', await shop.sell(size), (i + 1) * size),
    ),
  ),
  linear(
    'stream, read in a method',
    10,
    many,
    onShop(
      withSales,
      (shop, { size }) =>
        async () =>
          verify('entries', await shop.lastSales(size), size),
    ),
  ),
  constant(
    'reminder, replace among reminders',
    90,
    one,
    onShop(
      withReminders,
      (shop, { keys }) =>
        async (i) =>
          verify('version', await shop.plan([pick(keys, i)], HOUR_MS), i + 2),
    ),
  ),
  constant(
    'reminder, run among reminders',
    90,
    one,
    onShop(withReminders, (shop) => () => Promise.all([work.take(), shop.plan(['now'], 0)])),
  ),
  linear(
    'reminders, run all',
    5,
    many,
    onShop(
      empty,
      (shop, { keys }) =>
        () =>
          Promise.all([work.take(keys.length), shop.plan(keys, 0)]),
    ),
  ),
  linear(
    'sends to one entity',
    5,
    many,
    onShop(
      empty,
      (shop, { id, size }) =>
        () =>
          Promise.all([work.take(size), shop.notify(times(size, () => id))]),
    ),
  ),
  linear(
    'sends to many entities',
    5,
    many,
    onShop(
      empty,
      (shop, { keys }) =>
        () =>
          Promise.all([work.take(keys.length), shop.notify(keys)]),
    ),
  ),
  linear(
    'nested calls',
    5,
    many,
    onShop(
      empty,
      (shop, { keys }) =>
        async () =>
          verify('reply', (await shop.consult(keys)).at(-1), keys.length - 1),
    ),
  ),
  linear(
    'tasks, start and commit',
    2,
    many,
    onShop(
      empty,
      (shop, { keys }) =>
        () =>
          Promise.all([work.take(keys.length), shop.launch(keys)]),
    ),
  ),
  constant('write an indexed state, among entities', 10, one, async (size, scope, env) => {
    await withLots(size, scope, env)
    return async (i) =>
      verify(
        'cents',
        await env.client.lot(`lot-${i % size}`).offer(`seller-${i % 2}`, size + i),
        size + i,
      )
  }),
  constant(
    'write a mirrored state and sync, among entities',
    10,
    one,
    async (size, scope, { client, node }) => {
      const keys = names(size)
      scope.defer(() => fill(size, (i) => client.mirrored(keys[i]!).close()))
      await fill(size, (i) => client.mirrored(keys[i]!).offer(-1))
      return async (i) => {
        await client.mirrored(pick(keys, i)).offer(i)
        await Prices.sync(node, pick(keys, i))
        verify('cents', node.data.read(Prices)?.get(pick(keys, i)), i)
      }
    },
  ),
]

function inProcess(kind: StoreKind): Group {
  const baseline = storeBaseline(kind)
  const open = async (scope: AsyncDisposableStack): Promise<Env> => {
    const opened = await openNode(shopApp, kind, scope)
    return { ...opened, client: opened.node.client }
  }
  return group(`entities-${kind}`, open, [
    ...calls(baseline),
    ...searches(baseline),
    ...parts(baseline),
  ])
}

const token = 'the token of the benchmarks'

/** The client and the node share the thread, so a figure includes both. */
function remote(name: string, options: object, operations: Operation<Env>[]): Group {
  const open = async (scope: AsyncDisposableStack): Promise<Env> => {
    const opened = await openNode(shopApp, 'memory', scope)
    const { server, url } = await openServer(scope)
    serveGateway(opened.node, server, { token })
    serveLive(opened.node, server)
    const { signal } = scope.adopt(new AbortController(), (each) => each.abort())
    return {
      ...opened,
      client: connect<typeof shopApp>(url, { ...options, signal }) as unknown as Client,
    }
  }
  return group(`entities-${name}`, open, operations)
}

export const entities: readonly Group[] = [
  ...STORES.map(inProcess),
  remote('http', { token }, [...calls(bareHttp), ...searches(bareHttp)]),
  remote('websocket', { token, transport: 'websocket' }, [
    ...calls(bareSocket),
    ...searches(bareSocket),
  ]),
  remote('user', { userToken: 'ann' }, calls(bareSocket)),
]
