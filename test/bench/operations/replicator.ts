import {
  Derive,
  type DistributedData,
  GCounterKey,
  LWWMapKey,
  ORSetKey,
  readMajority,
  type ReadonlyORSet,
  type Replicated,
  type SetOf,
  writeAll,
} from 'troupe/replicator'
import { verify } from '../harness/measure.ts'
import { Nodes } from '../replicator/nodes.ts'
import {
  atSize,
  emitToAll,
  jsonItem,
  mapChurn,
  mapGet,
  mapScan,
  mapSet,
  oneTurn,
} from './baselines.ts'
import {
  Arrivals,
  constant,
  count,
  fill,
  group,
  item,
  type Item,
  linear,
  names,
  PATIENT,
  pick,
  type Prepare,
  type Step,
  times,
} from './operation.ts'

export async function openNodes(length: number, scope: AsyncDisposableStack): Promise<Nodes> {
  const nodes = scope.adopt(new Nodes(length), (each) => each.close())
  await nodes.open()
  return nodes
}

type Counter = ReturnType<typeof GCounterKey.create>
const Items = LWWMapKey.create<string, Item>('items')
const [Numbers, Others] = [ORSetKey.create<number>('numbers'), ORSetKey.create<number>('others')]
const Views = GCounterKey.create('views')
const EVERYWHERE = { consistency: writeAll(PATIENT) }

const succeeds = async (update: Promise<{ readonly type: string }>) =>
  verify('reply', (await update).type, 'UpdateSuccess')
const increment = (data: DistributedData, key: Counter, options?: typeof EVERYWHERE) =>
  succeeds(data.update(key, (counter) => counter.increment(), options))

/** The size is the number of keys, each of which is a counter of 1. */
const amongKeys =
  (prepare: (data: DistributedData, keys: Counter[]) => Step, nodes = 1): Prepare<unknown> =>
  async (size, scope) => {
    const data = (await openNodes(nodes, scope)).data(0)
    const keys = names(size).map((name) => GCounterKey.create(`${name}/views`))
    await fill(size, (i) => increment(data, keys[i]!, EVERYWHERE))
    return prepare(data, keys)
  }

/** The size is the number of entries in `Items`. */
const amongEntries =
  (prepare: (data: DistributedData, keys: string[]) => Step, nodes = 1): Prepare<unknown> =>
  async (size, scope) => {
    const [data, keys] = [(await openNodes(nodes, scope)).data(0), names(size)]
    await succeeds(
      data.update(Items, (map) => keys.forEach((key) => map.put(key, item(-1))), EVERYWHERE),
    )
    return prepare(data, keys)
  }

/** Removes or adds a source's element, and reads the derived size. */
const derived = <View>(
  name: string,
  derive: (left: SetOf<number>, right: SetOf<number>) => Replicated<View>,
  sizeOf: (view: View) => number,
) =>
  constant(`Derive.${name}, update and read`, 100, mapChurn, async (size, scope) => {
    const [data, result] = [(await openNodes(1, scope)).data(0), derive(Numbers, Others)]
    await data.update(Numbers, (set) => times(size, (n) => set.add(n)))
    await data.update(Others, (set) => times(name === 'union' ? 1 : size, (n) => set.add(n)))
    return async (i) => {
      const n = 1 + ((i >> 1) % (size - 1))
      await data.update(Numbers, (set) => (i % 2 === 0 ? set.remove(n) : set.add(n)))
      verify('size', sizeOf(data.read(result)!), size - 1 + (i % 2))
    }
  })
const sizeOf = ({ size }: ReadonlyORSet<unknown>) => size

export const replicator = group('replicator', () => {}, [
  constant(
    'read, among keys',
    100,
    mapGet,
    amongKeys((data, keys) => (i) => verify('value', data.read(pick(keys, i))?.value, 1)),
  ),
  constant(
    'get, among keys',
    100,
    mapGet,
    amongKeys(
      (data, keys) => async (i) =>
        verify('reply', (await data.get(pick(keys, i))).type, 'GetSuccess'),
    ),
  ),
  constant(
    'update, among keys',
    100,
    mapSet,
    amongKeys((data, keys) => (i) => increment(data, pick(keys, i))),
  ),
  constant(
    'create and delete, among keys',
    100,
    mapChurn,
    amongKeys((data) => async (i) => {
      const key = GCounterKey.create(`new-${i}`)
      await increment(data, key)
      verify('reply', (await data.delete(key)).type, 'DeleteSuccess')
    }),
  ),
  linear(
    'keys',
    100,
    mapScan,
    amongKeys((data, keys) => () => verify('keys', count(data.keys()), keys.length)),
  ),
  constant(
    'update and digest, among keys',
    100,
    mapSet,
    amongKeys((data, keys) => async (i) => {
      const before = data.digest()
      await increment(data, pick(keys, i))
      verify('same digest', data.digest() === before, false)
    }),
  ),
  constant(
    'subscribe and unsubscribe, among subscribed keys',
    100,
    mapChurn,
    amongKeys((data, keys) => {
      const arrivals = new Arrivals()
      for (const key of keys) data.subscribe(key, () => {})
      return (i) => (data.subscribe(pick(keys, i), arrivals.add)(), arrivals.take())
    }),
  ),
  constant(
    'subscribePrefix and unsubscribe, among keys',
    100,
    mapChurn,
    amongKeys((data, keys) => {
      const arrivals = new Arrivals()
      return (i) => (data.subscribePrefix(pick(keys, i).name, arrivals.add)(), arrivals.take())
    }),
  ),
  ...(['subscribe', 'subscribePrefix'] as const).map((method) =>
    constant(
      `update and notify, among keys with ${method}`,
      20,
      oneTurn,
      amongKeys((data, keys) => {
        const arrivals = new Arrivals()
        for (const key of keys) {
          if (method === 'subscribe') data.subscribe(key, arrivals.add)
          else data.subscribePrefix(key.name, arrivals.add)
        }
        void arrivals.take(keys.length)
        return async (i) => (
          await increment(data, pick(keys, i)),
          data.flushChanges(),
          arrivals.take()
        )
      }),
    ),
  ),
  linear('update and notify subscribers', 100, emitToAll, async (size, scope) => {
    const [data, arrivals] = [(await openNodes(1, scope)).data(0), new Arrivals()]
    times(size, () => data.subscribe(Views, () => arrivals.add()))
    return async () => (await increment(data, Views), data.flushChanges(), arrivals.take(size))
  }),
  linear('whenReached, all at once', 100, emitToAll, async (size, scope) => {
    const data = (await openNodes(1, scope)).data(0)
    return async (i) => {
      const waits = times(size, () => data.whenReached(Views, ({ value }) => value > i, PATIENT))
      await increment(data, Views)
      for (const { value } of await Promise.all(waits)) verify('value', value, i + 1)
    }
  }),
  constant(
    'update and notify, among entries',
    100,
    oneTurn,
    amongEntries((data, keys) => {
      const arrivals = new Arrivals()
      data.subscribe(Items, ({ changed }) => void (count(changed) === 1 && arrivals.add()))
      return async (i) => (
        await data.update(Items, (map) => map.put(pick(keys, i), item(i))),
        data.flushChanges(),
        arrivals.take()
      )
    }),
  ),
  constant(
    'writeAll on three nodes, among keys',
    100,
    atSize(3, emitToAll),
    amongKeys((data, keys) => (i) => increment(data, pick(keys, i), EVERYWHERE), 3),
  ),
  constant(
    'writeAll on three nodes, among entries',
    100,
    jsonItem,
    amongEntries(
      (data, keys) => (i) =>
        succeeds(data.update(Items, (map) => map.put(pick(keys, i), item(i)), EVERYWHERE)),
      3,
    ),
  ),
  constant(
    'readMajority on three nodes, among entries',
    100,
    jsonItem,
    amongEntries(
      (data) => async () =>
        verify(
          'reply',
          (await data.get(Items, { consistency: readMajority(PATIENT) })).type,
          'GetSuccess',
        ),
      3,
    ),
  ),
  derived('map', (source) => Derive.map(source, (n) => n + 1), sizeOf),
  derived('filter', (source) => Derive.filter(source, (n) => n >= 0), sizeOf),
  derived('union', (left, right) => Derive.union(left, right), sizeOf),
  derived('intersection', (left, right) => Derive.intersection(left, right), sizeOf),
  derived('join', (left, right) => Derive.join(left, right, Number, Number), sizeOf),
  derived(
    'fold',
    (source) =>
      Derive.fold(source, { initial: 0, add: (sum) => sum + 1, remove: (sum) => sum - 1 }),
    ({ value }) => value,
  ),
])
