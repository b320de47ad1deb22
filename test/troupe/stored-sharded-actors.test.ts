import { WaitingBytes } from '@troupe/actor/spi'
import { FEATURES } from '@troupe/cluster/spi'
import { defineApp, EntityType, request } from 'troupe'
import { type ActorRef, Behaviors } from 'troupe/actor'
import {
  DurableState,
  Effect,
  EventSourced,
  memoryStore,
  type PersistenceStore,
} from 'troupe/persistence'
import { testApp } from 'troupe/test'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { withMethods } from '../../packages/troupe/src/store/open-store.ts'
import { changeOfferedFeatures } from '../cluster/offered-features.ts'

vi.mock('../../packages/cluster/src/security/identity.ts', { spy: true })

type Command = { type: 'Add'; n: number } | { type: 'Get'; replyTo: ActorRef<number> }

/** Counts the numbers that arrive in order. */
const counter = EntityType.create<Command>('counter', ({ id, epoch }) =>
  DurableState.behavior<Command, number>({
    id: `counter|${id}`,
    epoch,
    empty: 0,
    pipelining: true,
    onCommand: (count, command) =>
      command.type === 'Add'
        ? Effect.persist(count + Number(command.n === count))
        : Effect.reply(command.replyTo, count),
  }),
)

async function start(store: PersistenceStore, nodes = 1, settings = {}) {
  const app = defineApp({ name: 'shop', entities: { counter: { type: counter, settings } } })
  const t = await testApp(app, { store, nodes, strict: false })
  return Object.assign(t, {
    waitingBytes: () => t.nodes[0].system.extension(WaitingBytes.extension).bytes,
    add: (n: number) => t.client.counter('a').tell({ type: 'Add', n }),
    get: (id = 'a') => request(t.client.counter(id), { type: 'Get' }, { attempts: 10 }),
  })
}

describe('tells to a stored sharded actor', () => {
  it('are all applied in order after a burst', async () => {
    await using t = await start(memoryStore())
    await t.get()

    for (let n = 0; n < 6_000; n++) t.add(n)

    expect(t.waitingBytes()).toBeGreaterThan(6_000 * 80)
    expect(await t.get()).toBe(6_000)
    expect(t.waitingBytes()).toBe(0)
  })

  it.each([
    [{}, 40],
    [{ bufferMax: 25 }, 25],
  ])('wait while its loads fail, up to bufferMax (%j)', async (settings, kept) => {
    let isDown = false
    const store = memoryStore({
      fault: ({ type }) => (isDown && type === 'Load' ? 'FailsBefore' : undefined),
    })
    await using t = await start(store, 1, settings)

    isDown = true
    for (let n = 0; n < 40; n++) {
      t.add(n)
      await t.clock.advance('1s')
    }
    await expect(request(t.client.counter('a'), { type: 'Get' })).rejects.toMatchObject({
      code: 'NOT_DELIVERED',
    })
    isDown = false
    await t.clock.advance('1m')

    expect((await store.peek!('counter|a')).revision).toBeGreaterThan(0)
    expect(await t.get()).toBe(kept)
    expect(t.waitingBytes()).toBe(0)
  })
})

describe('large tells that wait outside the mailbox of a stored sharded actor', () => {
  const MB = 1_024 * 1_024
  const text = 'x'.repeat(MB / 16)
  type Note = { type: 'Note'; text: string } | { type: 'Get'; replyTo: ActorRef<number> }

  /** Starts a node whose heap measures as full, so that a quarter of `heapBytes` may wait. */
  async function startShort(heapBytes: number, onStop = () => {}) {
    const waiting = new WaitingBytes(heapBytes, () => heapBytes)
    const spy = vi.spyOn(WaitingBytes.extension, 'create').mockReturnValue(waiting)
    onTestFinished(() => spy.mockRestore())
    const outage = { isOn: false }
    const store = memoryStore({ fault: () => (outage.isOn ? 'FailsBefore' : undefined) })
    const notes = EntityType.create<Note>('notes', ({ id, epoch }) =>
      DurableState.behavior<Note, number>({
        id: `notes|${id}`,
        epoch,
        empty: 0,
        onCommand: (count, command) =>
          command.type === 'Note'
            ? Effect.persist(count + 1)
            : Effect.reply(command.replyTo, count),
        onSignal(_count, { type }) {
          if (type === 'PostStop') onStop()
          return Behaviors.same
        },
      }),
    )
    const app = defineApp({ name: 'shop', entities: { notes } })
    const t = await testApp(app, { store, nodes: 1, strict: false })
    return Object.assign(t, {
      waiting,
      outage,
      estimate: () => [...waiting.buffers].reduce((sum, buffer) => sum + buffer(), waiting.bytes),
      get: () => request(t.client.notes('a'), { type: 'Get' }, { attempts: 10 }),
      send(count: number, note = text) {
        for (let n = 0; n < count; n++) t.client.notes('a').tell({ type: 'Note', text: note })
      },
    })
  }

  it("are dropped once those in the region's mailbox fill a quarter of the heap", async () => {
    await using t = await startShort(64 * MB)
    let dropped = 0
    vi.spyOn(t.nodes[0].system.deadLetters, 'drop').mockImplementation(() => void dropped++)

    t.send(1_000)

    // 32 are not weighed, and 256 make 16 MB.
    expect(1_000 - dropped).toBeGreaterThan(280)
    expect(1_000 - dropped).toBeLessThan(300)
    await t.get().catch(() => {})
    await t.clock.advance('1m')
    expect(t.estimate()).toBe(0)
  })

  it("still enter the region's mailbox in a small burst while other messages fill the heap", async () => {
    await using t = await startShort(64 * MB)
    t.waiting.bytes = 64 * MB
    const drop = vi.spyOn(t.nodes[0].system.deadLetters, 'drop')

    t.send(90)

    expect(drop).not.toHaveBeenCalled()
  })

  it('count from the failure of their actor until its next start handles them', async () => {
    let atStop = 0
    await using t = await startShort(1_024 * MB, () => probe.tell('Measure'))
    // Runs after the actor has stopped, and before its region learns of that.
    const probe: ActorRef<string> = t.nodes[0].system.systemActorOf(
      Behaviors.receive(() => {
        atStop ||= t.estimate()
        return Behaviors.same
      }),
      'probe',
    )
    await t.get()

    t.outage.isOn = true
    t.send(161)
    await t.clock.advance('5s')
    t.send(100, 'small')
    await t.clock.advance('5s')

    expect.soft(atStop / MB).toBeCloseTo(10, 0)
    expect.soft(t.estimate() / MB).toBeCloseTo(10, 0)
    t.outage.isOn = false
    await t.clock.advance('1m')
    expect(await t.get()).toBe(260)
    expect(t.estimate()).toBe(0)
  })
})

describe('a stored sharded actor that is only read', () => {
  const hasRecord = async (store: PersistenceStore, id: string) =>
    (await store.load(`counter|${id}`, 0)).type === 'Fenced'

  it('leaves a record only while a member lacks the feature ShardFences', async () => {
    changeOfferedFeatures((name, features) =>
      name === 'c' ? features - FEATURES.ShardFences : features,
    )
    const store = memoryStore()
    await using t = await start(store, 3)
    await t.get('first')
    await t.clock.advance('5s')

    await t.get('mixed')
    await t.nodes.at(-1)!.leave()
    await t.clock.advance('5s')
    await t.get('upgraded')

    expect([await hasRecord(store, 'mixed'), await hasRecord(store, 'upgraded')]).toEqual([
      true,
      false,
    ])
  })

  it('fences the late first write of its crashed owner', async () => {
    const inner = memoryStore()
    let late: Parameters<PersistenceStore['write']>[0] | undefined
    const store = withMethods(inner, {
      write: (write) =>
        write.id === 'counter|a' ? new Promise(() => (late = write)) : inner.write(write),
    })
    await using t = await start(store, 3)
    await t.get('first')
    await t.clock.advance('5s')
    await t.get()
    const owner = (await t.inspect('counter', 'a')).node
    t.add(0)
    await t.clock.until(() => late !== undefined)
    t.nodes.find(({ name }) => name === owner)!.crash()
    await t.clock.advance('30s')

    expect(await t.get()).toBe(0)

    expect(await hasRecord(inner, 'a')).toBe(false)
    expect(await inner.write(late!)).toMatchObject({ type: 'Fenced' })
  })
})

describe('an onEvent that changes its state in place', () => {
  type State = { items: string[] }
  type Event =
    | { type: 'Added'; item: string }
    | { type: 'Cleared' }
    | { type: 'Replaced'; items: string[] }
  type Basket = { type: 'Apply'; events: Event[]; replyTo: ActorRef<string> }
  const shared = ['gift']

  it.each<[string, (empty: State) => State, Event]>([
    ['returns empty', (empty) => empty, { type: 'Cleared' }],
    ['returns a shallow copy of empty', (empty) => ({ ...empty }), { type: 'Cleared' }],
    [
      'changes a shallow copy of empty at once',
      (empty) => {
        const state = { ...empty }
        state.items.push('bag')
        return { items: state.items.slice(0, 1) }
      },
      { type: 'Cleared' },
    ],
    ["keeps an event's array", (empty) => empty, { type: 'Replaced', items: shared }],
  ])('changes no other actor if it %s', async (_, reset, first) => {
    const empty: State = { items: ['gift'] }
    const basket = EntityType.create<Basket>('basket', ({ id, epoch }) =>
      EventSourced.behavior<Basket, Event, State>({
        id: `basket|${id}`,
        epoch,
        empty,
        onCommand: (_state, { events, replyTo }) =>
          Effect.persistAll(events, ({ items }) => replyTo.tell(items.join())),
        onEvent(state, event) {
          if (event.type === 'Cleared') return reset(empty)
          if (event.type === 'Replaced') return { items: event.items }
          state.items.push(event.item)
          return state
        },
      }),
    )
    await using t = await testApp(defineApp({ name: 'shop', entities: { basket } }), { nodes: 1 })
    const apply = (id: string, ...events: Event[]) =>
      request(t.client.basket(id), { type: 'Apply', events })

    expect(await apply('ann', first, { type: 'Added', item: 'tea' })).toBe('gift,tea')
    expect(await apply('bob', first)).toBe('gift')
    await t.restart()

    expect([await apply('ann'), await apply('bob'), await apply('eve')]).toEqual([
      'gift,tea',
      'gift',
      'gift',
    ])
    expect([empty.items, shared]).toEqual([['gift'], ['gift']])
  })
})
