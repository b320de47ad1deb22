import { TestCluster } from '@troupe/testkit/cluster'
import { runInNewContext } from 'node:vm'
import type { ActorRef } from '@troupe/actor'
import {
  DurableState,
  Effect,
  EventSourced,
  type EventSourcedOptions,
  type IdQuery,
  jsonCodec,
  memoryStore,
  Persistence,
} from '@troupe/persistence'
import { describe, expect, it } from 'vitest'
import { account, persistentKit } from './account.ts'

type Add = { item: unknown; replyTo: ActorRef<number> }
type Cart = { items: Set<unknown> }

/** Changes its state in place; JSON cannot store that state. */
const cart = (id: string, more: Partial<EventSourcedOptions<Add, unknown, Cart>> = {}) =>
  EventSourced.behavior<Add, unknown, Cart>({
    id,
    empty: { items: new Set() },
    onCommand: (_, { item, replyTo }) => {
      const reply = ({ items }: Cart) => replyTo.tell(items.size)
      return item === null ? Effect.delete(reply) : Effect.persist(item, reply)
    },
    onEvent: (state, item) => (state.items.add(item), state),
    ...more,
  })
const add = (ref: ActorRef<Add>, item: unknown) =>
  ref.ask<number>((replyTo) => ({ item, replyTo }), { timeoutMs: 5_000 })

class CartClass {
  items = new Set<unknown>()
}
const stateCodec = {
  encode: ({ items }: Cart) => jsonCodec().encode([...items]),
  decode: (stored: { bytes: Uint8Array; version: number }) =>
    Object.assign(new CartClass(), { items: new Set(jsonCodec<unknown[]>().decode(stored)) }),
}

describe.each([false, true])('an event-sourced actor with pipelining: %s', (pipelining) => {
  it.each([
    { empty: { items: new Set() } },
    { empty: new CartClass() },
    { empty: new CartClass(), stateCodec },
  ])(
    'does not modify the shared `empty` state when onEvent mutates the state in place (case %#)',
    async (options) => {
      await using f = persistentKit()
      const ann = f.kit.spawn(cart('ann', { ...options, pipelining }))

      expect(await Promise.all(['a', 'b', null, 'c'].map((item) => add(ann, item)))).toEqual([
        1, 2, 0, 1,
      ])
      expect(await add(f.kit.spawn(cart('bob', options)), 'd')).toBe(1)
      expect(options.empty.items.size).toBe(0)
    },
  )

  it('fails the ask with the cause when a change is refused, and undoes the change in memory', async () => {
    await using f = persistentKit()
    const write = f.store.write.bind(f.store)
    f.store.write = async (change) =>
      change.tags.includes('huge') ? { type: 'Refused', reason: 'too large' } : write(change)
    let recoveries = 0
    const ref = f.kit.spawn(
      cart('ann', {
        pipelining,
        tags: ({ items }) => [...items].map(String),
        onRecovered: () => void recoveries++,
      }),
    )

    await expect(add(ref, { at: new Date(0) })).rejects.toMatchObject({
      code: 'NOT_ENCODABLE',
      message: expect.stringContaining('value.at is a Date') as string,
    })
    await expect(add(ref, 'huge')).rejects.toThrow('too large')
    expect(await add(ref, runInNewContext('({ list: [{}] })'))).toBe(1)
    expect(recoveries).toBe(1)
  })

  it('fails the ask with a "may or may not be stored" error when a write fails', async () => {
    await using f = persistentKit({
      fault: ({ type }) => (type === 'Write' ? 'FailsAfter' : undefined),
    })

    await expect(add(f.kit.spawn(cart('ann', { pipelining })), 'a')).rejects.toThrow(
      'may or may not be stored',
    )
  })

  it.each([{}, { stateCodec }])(
    'keeps working and deletes no events when the codec or the store refuses a snapshot (case %#)',
    async (options) => {
      await using f = persistentKit()
      const write = f.store.write.bind(f.store)
      f.store.write = async (change) =>
        change.state ? { type: 'Refused', reason: 'too large' } : write(change)
      const behavior = cart('ann', { ...options, pipelining, snapshotEvery: 2, eventsKept: 0 })
      const ref = f.kit.spawn(behavior)
      for (const item of [1, 2, 3, 4]) expect(await add(ref, item)).toBe(item)

      expect(await add(f.kit.spawn(behavior), 5)).toBe(5)
      expect(f.persistence.snapshotsSkipped).toBe(2)
    },
  )
})

class PrivateCart {
  readonly #items = new Set<unknown>()
  get items() {
    return this.#items
  }
}
const lowered = new WeakMap<object, Set<unknown>>()
class LoweredCart {
  constructor() {
    lowered.set(this, new Set())
  }
  get items() {
    return lowered.get(this) as Set<unknown>
  }
}
class DerivedCart extends PrivateCart {}
class SetCart extends Set {
  get items() {
    return this
  }
}

it.each([PrivateCart, LoweredCart, DerivedCart, SetCart])(
  'an `empty` state with hidden fields, such as #private ones, works but causes a warning when a second actor uses it: %o',
  async (Class) => {
    await using f = persistentKit()
    const empty = new Class()
    const warnings = () =>
      f.kit.logs.records.filter(({ phrase }) => phrase.startsWith('empty holds'))

    expect(await add(f.kit.spawn(cart('ann', { empty })), 'a')).toBe(1)
    expect(warnings()).toEqual([])
    await add(f.kit.spawn(cart('bob', { empty })), 'a')
    expect(warnings()).toMatchObject([{ fields: { id: 'bob', type: Class.name } }])
  },
)

it('class constants and actor refs inside the `empty` state keep their identity', async () => {
  class Status {
    static readonly NEW = new Status()
    readonly name = 'new'
  }
  await using f = persistentKit()
  const empty = { items: new Set(), status: Status.NEW, audit: f.replies.ref }
  let seen: Partial<typeof empty> = {}
  await add(f.kit.spawn(cart('ann', { empty, onRecovered: (state) => void (seen = state) })), 'a')

  expect(seen.status).toBe(Status.NEW)
  expect(seen.audit).toBe(f.replies.ref)
})

class Order {
  readonly lines = Object.freeze([])
}
const NONE = Object.freeze({ cents: 0, lines: Object.freeze([Object.freeze({})]) })

it.each([NONE, Object.freeze([]), Object.freeze(new Order())])(
  'a deeply frozen `empty` state is not copied, either at the start or after a deletion: %o',
  async (empty) => {
    await using f = persistentKit()
    const order = f.kit.spawn(
      DurableState.behavior<{ deletes: boolean; replyTo: ActorRef<boolean> }, object>({
        id: 'order',
        empty,
        onCommand(state, { deletes, replyTo }) {
          const reply = () => replyTo.tell(state === empty)
          return deletes ? Effect.delete(reply) : Effect.persist({ cents: 500 }, reply)
        },
      }),
    )
    const wasEmpty = (deletes: boolean) =>
      order.ask<boolean>((replyTo) => ({ deletes, replyTo }), { timeoutMs: 5_000 })

    expect([await wasEmpty(false), await wasEmpty(true), await wasEmpty(false)]).toEqual([
      true,
      false,
      true,
    ])
  },
)

it('a frozen `empty` state with a mutable part is copied for each actor, but its deeply frozen parts are shared', async () => {
  await using f = persistentKit()
  const empty = Object.freeze({ items: Object.freeze(new Set()), order: NONE })
  let seen: Partial<typeof empty> = {}
  const onRecovered = (state: Cart) => void (seen = state)

  expect(await add(f.kit.spawn(cart('ann', { empty, onRecovered })), 'a')).toBe(1)
  expect(await add(f.kit.spawn(cart('bob', { empty })), 'b')).toBe(1)
  expect(seen.order).toBe(NONE)
})

it('an invalid ids() or due() query is rejected without opening the circuit breaker', async () => {
  await using f = persistentKit({ failuresMax: 1 })
  for (const query of [
    { limit: NaN },
    { limit: -1 },
    { limit: 1, tag: ['a'] },
    { limit: 1, after: {} },
  ]) {
    await expect(f.persistence.ids(query as IdQuery)).rejects.toThrow('invalid query')
  }
  await expect(f.persistence.due({ until: NaN, limit: 1 })).rejects.toThrow('invalid query')

  f.deposit(f.kit.spawn(account('ann')), 1)
  await f.replies.expectMessage(1)
})

it('a store without due() refuses a write with dueAt instead of dropping the due time', async () => {
  await using f = persistentKit()
  Object.assign(f.store, { due: undefined })
  const write = { id: 'a', epoch: 0, after: 0, events: [], state: null, forgetUpTo: 0, tags: [] }

  await expect(f.persistence.due({ until: 1, limit: 1 })).rejects.toThrow('has no due() method')
  expect(await f.persistence.write({ ...write, dueAt: 1 })).toMatchObject({ type: 'Refused' })
  expect(await f.persistence.write(write)).toEqual({ type: 'Written' })
})

it('a node refuses to load an entity type that other nodes keep in a different store', async () => {
  await using cluster = await TestCluster.start({
    start: ({ name, system }) => {
      const store = Object.assign(memoryStore(), { identity: name === 'c' ? 'own' : 'shared' })
      Persistence.start(system, { store })
    },
  })
  const [a, b, c] = cluster.nodes
  const load = ({ system }: typeof a, id: string) =>
    cluster.run(Persistence.get(system).load(id, 1))
  await load(a, 'cart|1')
  await cluster.clock.advance('5s')

  expect(await load(b, 'cart|2')).toMatchObject({ type: 'Loaded' })
  await expect(load(c, 'cart|3')).rejects.toThrow('in a different store')
  expect(await load(c, 'invoice|1')).toMatchObject({ type: 'Loaded' })
})
