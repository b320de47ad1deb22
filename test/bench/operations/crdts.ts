import {
  BoundedCounter,
  type Crdt,
  type CrdtType,
  DisableWinsFlag,
  EnableWinsFlag,
  encodeState,
  GCounter,
  GSet,
  HybridClock,
  IVar,
  LWWMap,
  LWWRegister,
  MaxRegister,
  mergeState,
  MVRegister,
  ORMap,
  ORMultiMap,
  ORSet,
  PNCounter,
  PNCounterMap,
  type Replica,
  ResettableCounter,
} from '@troupe/crdt'
import { ByteReader, ByteWriter } from '@troupe/crdt/wire'
import { verify } from '../harness/measure.ts'
import { jsonItem, jsonItems, jsonKeys, mapChurn, mapGet, mapScan, mapSet } from './baselines.ts'
import {
  type Baseline,
  constant,
  count,
  group,
  type Item,
  item,
  linear,
  names,
  type Operation,
  pick,
  times,
} from './operation.ts'

const replica = (id: string): Replica => new HybridClock(id, { wallMs: Date.now })

function verifySame(a: Crdt, b: Crdt): void {
  verify('digest', a.digest.low, b.digest.low)
}

/** Returns the operations that every type has. `change` must change the value that `filled` returns. */
function replication<T extends Crdt>(
  type: string,
  small: number,
  whole: Baseline,
  crdt: CrdtType<T>,
  filled: (size: number) => T,
  change?: (value: T, key: string, i: number) => unknown,
): Operation<unknown>[] {
  function copyOf(value: T): T {
    const copy = crdt.create(replica('copy'))
    mergeState(copy, encodeState(value))
    return copy
  }
  const operations = [
    linear(`${type}, encode and decode`, small, whole, (size) => {
      const value = filled(size)
      return () => verifySame(copyOf(value), value)
    }),
    linear(`${type}, merge a known state`, small, whole, (size) => {
      const value = filled(size)
      const state = encodeState(value)
      return () => verify('changed', mergeState(value, state), false)
    }),
    linear(`${type}, toJSON`, small, whole, (size) => {
      const value = filled(size)
      const text = JSON.stringify(copyOf(value))
      return () => verify('length', JSON.stringify(value).length, text.length)
    }),
  ]
  if (change === undefined) return operations
  return [
    ...operations,
    constant(`${type}, write and merge the delta`, small, jsonItem, (size, scope) => {
      const [value, keys, writer] = [filled(size), names(size), new ByteWriter()]
      const copy = copyOf(value)
      // A digest takes time for each replica, so the copy is compared outside the measurement.
      scope.defer(() => verifySame(copy, value))
      return (i) => {
        const since = value.changes
        change(value, pick(keys, i), i)
        writer.reset()
        value.writeChanges(writer, since, 65_536)
        verify('changed', copy.merge(new ByteReader(writer.view())), true)
      }
    }),
  ]
}

interface Keyed<T extends Crdt> {
  readonly crdt: CrdtType<T>
  readonly write: (value: T, key: string, i: number) => unknown
  readonly has: (value: T, key: string) => boolean
  readonly iterate: (value: T) => Iterable<unknown>
  /** Absent for a type that only grows. Writing one of its keys again changes nothing. */
  readonly remove?: (value: T, key: string) => unknown
}

/** A set or map. Its size is the number of its keys. */
function keyed<T extends Crdt>(type: string, { crdt, write, has, iterate, remove }: Keyed<T>) {
  function filled(size: number): T {
    const value = crdt.create(replica('a'))
    for (const key of names(size)) write(value, key, -1)
    return value
  }
  const onKey = (name: string, baseline: Baseline, act: Keyed<T>['write']) =>
    constant(`${type}, ${name}`, 100, baseline, (size) => {
      const [value, keys] = [filled(size), names(size)]
      return (i) => {
        act(value, pick(keys, i), i)
        verify('has', has(value, pick(keys, i)), true)
      }
    })
  const replace: Keyed<T>['write'] = (value, key, i) => {
    remove?.(value, key)
    verify('has', has(value, key), false)
    write(value, key, i)
  }
  return [
    onKey('read', mapGet, () => {}),
    onKey('write and read', mapSet, write),
    ...(remove === undefined ? [] : [onKey('remove and write', mapChurn, replace)]),
    linear(`${type}, iterate`, 100, mapScan, (size) => {
      const value = filled(size)
      return () => verify('entries', count(iterate(value)), size)
    }),
    ...(remove === undefined
      ? []
      : [
          linear(`${type}, remove, write and iterate`, 100, mapScan, (size) => {
            const [value, keys] = [filled(size), names(size)]
            return (i) => (
              replace(value, pick(keys, i), i),
              verify('entries', count(iterate(value)), size)
            )
          }),
        ]),
    ...replication(
      type,
      100,
      jsonKeys,
      crdt,
      filled,
      remove ? replace : (value, _, i) => write(value, `new-${i}`, i),
    ),
  ]
}

/** A counter, flag or register. Its size is the number of replicas that have written it concurrently. */
function scalar<T extends Crdt>(
  type: string,
  crdt: CrdtType<T>,
  write: (value: T, n: number) => unknown,
  /** Whether the value shows the write of `n`, which is the `n`th write of all. */
  shows: (value: T, n: number) => boolean,
) {
  function filled(size: number): T {
    const value = crdt.create(replica('a'))
    for (const [i, id] of names(size).entries()) {
      const other = crdt.create(replica(id))
      write(other, i + 1)
      mergeState(value, encodeState(other))
    }
    return value
  }
  return [
    constant(`${type}, write and read`, 3, mapSet, (size) => {
      const value = filled(size)
      return (i) => (write(value, size + i + 1), verify('value', shows(value, size + i + 1), true))
    }),
    ...replication(type, 3, jsonKeys, crdt, filled, (value, _, i) => write(value, 1_000 + i)),
  ]
}

/** A register whose size is that of its value. */
function holder<T extends Crdt & { set(items: Item[]): void }>(
  type: string,
  crdt: CrdtType<T>,
  read: (value: T) => readonly Item[] | undefined,
) {
  function holding(items: Item[]): T {
    const value = crdt.create(replica('a'))
    value.set(items)
    return value
  }
  return [
    linear(`${type} of items, write and read`, 10, jsonItems, (size) => {
      const items = times(size, item)
      return () => verify('items', read(holding(items))?.length, size)
    }),
    ...replication(`${type} of items`, 10, jsonItems, crdt, (size) => holding(times(size, item))),
  ]
}

const increment = (counter: { increment(): void }) => counter.increment()
const set = (register: { set(n: number): void }, n: number) => register.set(n)
const hasValue = ({ value }: { readonly value: number | undefined }, n: number) => value === n
const toggle = (flag: EnableWinsFlag | DisableWinsFlag, n: number) =>
  n % 2 === 0 ? flag.enable() : flag.disable()
const isToggled = (flag: EnableWinsFlag | DisableWinsFlag, n: number) =>
  flag.isEnabled === (n % 2 === 0)
const MapOfRegisters = ORMap.of<string, MVRegister<number>>(MVRegister)

export const crdts = [
  group('sets', () => {}, [
    ...keyed<GSet<string>>('GSet', {
      crdt: GSet,
      write: (s, key) => s.add(key),
      has: (s, key) => s.has(key),
      iterate: (s) => s.values(),
    }),
    ...keyed<ORSet<string>>('ORSet', {
      crdt: ORSet,
      write: (s, key) => s.add(key),
      has: (s, key) => s.has(key),
      iterate: (s) => s.values(),
      remove: (s, key) => s.remove(key),
    }),
    ...keyed<ORSet<{ key: string; price: number }>>('ORSet of objects', {
      crdt: ORSet,
      write: (s, key) => s.add({ key, price: 4.5 }),
      has: (s, key) => s.has({ key, price: 4.5 }),
      iterate: (s) => s.values(),
      remove: (s, key) => s.remove({ key, price: 4.5 }),
    }),
  ]),
  group('maps', () => {}, [
    ...keyed<LWWMap<string, number>>('LWWMap', {
      crdt: LWWMap,
      write: (m, key, i) => m.put(key, i),
      has: (m, key) => m.get(key) !== undefined,
      iterate: (m) => m.entries(),
      remove: (m, key) => m.remove(key),
    }),
    ...keyed<PNCounterMap<string>>('PNCounterMap', {
      crdt: PNCounterMap,
      write: (m, key) => m.increment(key),
      has: (m, key) => m.get(key) !== undefined,
      iterate: (m) => m.entries(),
      remove: (m, key) => m.remove(key),
    }),
    ...keyed<ORMap<string, MVRegister<number>>>('ORMap', {
      crdt: MapOfRegisters,
      write: (m, key, i) => m.update(key, (register) => register.set(i)),
      has: (m, key) => m.get(key) !== undefined,
      iterate: (m) => m.entries(),
      remove: (m, key) => m.remove(key),
    }),
    ...keyed<ORMultiMap<string, string>>('ORMultiMap', {
      crdt: ORMultiMap,
      write: (m, key) => m.addBinding(key, 'one'),
      has: (m, key) => m.get(key)?.has('one') === true,
      iterate: (m) => m.entries(),
      remove: (m, key) => m.removeBinding(key, 'one'),
    }),
    ...keyed<ORMultiMap<string, string>>('ORMultiMap of one key', {
      crdt: ORMultiMap,
      write: (m, key) => m.addBinding('one', key),
      has: (m, key) => m.get('one')!.has(key),
      iterate: (m) => m.get('one')!.values(),
      remove: (m, key) => m.removeBinding('one', key),
    }),
  ]),
  group('scalars', () => {}, [
    ...scalar('GCounter', GCounter, increment, hasValue),
    ...scalar('PNCounter', PNCounter, increment, hasValue),
    ...scalar('ResettableCounter', ResettableCounter, increment, hasValue),
    ...scalar(
      'BoundedCounter',
      BoundedCounter,
      (counter) => (counter.increment(2), counter.decrement()),
      hasValue,
    ),
    ...scalar('EnableWinsFlag', EnableWinsFlag, toggle, isToggled),
    ...scalar('DisableWinsFlag', DisableWinsFlag, toggle, isToggled),
    ...scalar('MaxRegister', MaxRegister, set, hasValue),
    ...scalar<LWWRegister<number>>('LWWRegister', LWWRegister, set, hasValue),
    ...scalar<MVRegister<number>>(
      'MVRegister',
      MVRegister,
      set,
      ({ values }, n) => values[0] === n,
    ),
    ...holder<LWWRegister<Item[]>>('LWWRegister', LWWRegister, ({ value }) => value),
    ...holder<MVRegister<Item[]>>('MVRegister', MVRegister, ({ values }) => values[0]),
    ...holder<IVar<Item[]>>('IVar', IVar, ({ value }) => value),
  ]),
]
