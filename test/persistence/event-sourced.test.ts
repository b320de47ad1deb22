import { type ActorRef, type Behavior, Behaviors, SupervisorStrategy } from '@troupe/actor'
import {
  Effect,
  EventSourced,
  type EventSourcedOptions,
  jsonCodec,
  type StoreCall,
} from '@troupe/persistence'
import { describe, expect, it } from 'vitest'
import { account, persistentKit } from './account.ts'

type Command = { readonly items: readonly string[]; readonly replyTo: ActorRef<string> }
type Options = EventSourcedOptions<Command, string, string>

/** A basket: each command puts things into it, and is told what is in it then. */
const basket = (more: Partial<Options> = {}): Behavior<Command> =>
  EventSourced.behavior<Command, string, string>({
    id: 'basket|1',
    empty: '',
    onCommand: (_, { items, replyTo }) =>
      items.includes('nothing')
        ? Effect.delete((all) => replyTo.tell(`${all}.`))
        : Effect.persistAll(items, (all) => replyTo.tell(all)),
    onEvent: (all, item) => all + item,
    ...more,
  })

function fixture(...options: Parameters<typeof persistentKit>) {
  const f = persistentKit(...options)
  const said = f.kit.createProbe<string>()
  return {
    ...f,
    said,
    put: (ref: ActorRef<Command>, ...items: string[]) => ref.tell({ items, replyTo: said.ref }),
    /** What is stored: of which revision the snapshot is, and of which the events are. */
    async stored() {
      const loaded = await f.store.load('basket|1', 0)
      const events = await f.store.events('basket|1', 0, 1_000)
      return {
        snapshot: loaded.type === 'Loaded' ? loaded.state?.revision : undefined,
        events: events.map(({ revision }) => revision),
      }
    },
  }
}

describe('an event-sourced actor', () => {
  it('recovers its state by replaying its events when it is spawned again', async () => {
    await using f = fixture()
    const ref = f.kit.spawn(basket())
    f.put(ref, 'a', 'b')
    f.put(ref)
    f.put(ref, 'c')
    expect(await f.said.receiveMessages(3)).toEqual(['ab', 'ab', 'abc'])
    await f.kit.stop(ref)

    f.put(f.kit.spawn(basket()), 'd')
    await f.said.expectMessage('abcd')
    expect(await f.stored()).toEqual({ snapshot: undefined, events: [1, 2, 3, 4] })
  })

  it('replays 3,000 events in order when there is no snapshot', async () => {
    await using f = fixture()
    const items = Array.from({ length: 3_000 }, (_, i) => `${i},`)
    const ref = f.kit.spawn(basket({ snapshotEvery: Infinity }))
    f.put(ref, ...items)
    await f.said.receiveMessage()
    await f.kit.stop(ref)

    f.put(f.kit.spawn(basket()))
    await f.said.expectMessage(items.join(''))
  })

  it('writes a snapshot every snapshotEvery events, and replays only the events after the latest snapshot', async () => {
    await using f = fixture()
    const replayed: string[] = []
    const options: Partial<Options> = {
      snapshotEvery: 3,
      onEvent: (all, item) => {
        replayed.push(item)
        return all + item
      },
    }
    const ref = f.kit.spawn(basket(options))
    for (const items of ['a', 'bcde', 'f', 'g']) f.put(ref, ...items.split(''))
    await f.said.receiveMessages(4)
    expect(await f.stored()).toEqual({ snapshot: 6, events: [1, 2, 3, 4, 5, 6, 7] })
    await f.kit.stop(ref)
    replayed.length = 0

    f.put(f.kit.spawn(basket(options)))
    await f.said.expectMessage('abcdefg')
    expect(replayed).toEqual(['g'])
  })

  it('replays all events when an upcaster discards the snapshot, and uses the next snapshot normally', async () => {
    await using f = fixture()
    const shouting = (more: Partial<Options> = {}) =>
      basket({
        onEvent: (all, item) => all + item.toUpperCase(),
        stateCodec: jsonCodec({ upcasters: [() => undefined] }),
        snapshotEvery: 3,
        ...more,
      })
    const before = f.kit.spawn(basket({ snapshotEvery: 3 }))
    for (const item of 'abcd') f.put(before, item)
    await f.said.receiveMessages(4)
    await f.kit.stop(before)
    const after = f.kit.spawn(shouting())
    f.put(after, 'e')
    f.put(after, 'f')
    expect(await f.said.receiveMessages(2)).toEqual(['ABCDE', 'ABCDEF'])
    expect(await f.stored()).toMatchObject({ snapshot: 6 })
    await f.kit.stop(after)

    const replayed: string[] = []
    const onEvent = (all: string, item: string) => (replayed.push(item), all + item)
    f.put(f.kit.spawn(shouting({ onEvent })), 'g')
    await f.said.expectMessage('ABCDEFg')
    expect(replayed).toEqual(['g'])
  })

  it('fails to recover when an upcaster discards the snapshot and the eventsKept option may have deleted earlier events', async () => {
    await using f = fixture()
    const options = { snapshotEvery: 2, eventsKept: 1 }
    const before = f.kit.spawn(basket(options))
    f.put(before, 'a', 'b', 'c')
    await f.said.receiveMessage()
    await f.kit.stop(before)
    const stateCodec = jsonCodec<string>({ upcasters: [() => undefined] })

    await f.said.expectTerminated(f.kit.spawn(basket({ ...options, stateCodec })))
    expect(f.persistence.metrics.recoveryFailures).toBe(1)
  })

  it('deletes the events that a snapshot covers, but keeps as many of the latest events as eventsKept specifies', async () => {
    await using f = fixture()
    const ref = f.kit.spawn(basket({ snapshotEvery: 3, eventsKept: 2 }))
    for (const item of 'abcdefg') f.put(ref, item)
    await f.said.receiveMessages(7)

    expect(await f.stored()).toEqual({ snapshot: 6, events: [5, 6, 7] })
  })

  it('recovers the full state even if a delayed write deletes old events while they are being replayed', async () => {
    const encoded = (value: string) => ({
      bytes: new TextEncoder().encode(JSON.stringify(value)),
      version: 1,
    })
    let write: (() => Promise<unknown>) | undefined
    const fault = async ({ type }: StoreCall): Promise<undefined> => {
      const late = type === 'Events' ? write : undefined
      if (late === undefined) return
      write = undefined
      await late()
    }
    await using f = fixture({ fault })
    const options = { snapshotEvery: 3, eventsKept: 1 }
    const ref = f.kit.spawn(basket(options))
    for (const item of 'abcde') f.put(ref, item)
    await f.said.receiveMessages(5)
    await f.kit.stop(ref)
    write = () =>
      f.store.write({
        id: 'basket|1',
        epoch: 0,
        after: 5,
        events: [encoded('f')],
        state: encoded('abcdef'),
        forgetUpTo: 5,
        tags: [],
      })

    f.put(f.kit.spawn(basket(options)), 'g')
    await f.said.expectMessage('abcdefg')
  })

  it('restarts from the empty state after Effect.delete, and recovers only the later events', async () => {
    await using f = fixture()
    const ref = f.kit.spawn(basket())
    f.put(ref, 'a', 'b')
    f.put(ref, 'nothing')
    f.put(ref, 'c')
    expect(await f.said.receiveMessages(3)).toEqual(['ab', '.', 'c'])
    await f.kit.stop(ref)

    f.put(f.kit.spawn(basket()))
    await f.said.expectMessage('c')
  })

  it("keeps its previous state when onEvent throws for one of a command's events", async () => {
    await using f = fixture()
    const strict = basket({
      onEvent: (all, item) => {
        if (item === 'bad') throw new Error('no such thing')
        return all + item
      },
    })
    const ref = f.kit.spawn(Behaviors.supervise(strict).onFailure(SupervisorStrategy.resume))
    f.put(ref, 'a')
    f.put(ref, 'b', 'bad')
    f.put(ref, 'c')

    expect(await f.said.receiveMessages(2)).toEqual(['a', 'ac'])
  })

  it('stores all events of a command or none when the write reports a failure', async () => {
    const faults = ['FailsAfter', 'FailsBefore'] as const
    let writes = 0
    const fault = ({ type }: StoreCall) => (type === 'Write' ? faults[writes++] : undefined)
    await using f = fixture({ fault })
    const supervised = Behaviors.supervise(basket()).onFailure(SupervisorStrategy.resume)
    const ref = f.kit.spawn(supervised)
    f.put(ref, 'a', 'b')
    f.put(ref, 'c', 'd')
    f.put(ref, 'e')

    await f.said.expectMessage('abe')
  })

  it('cannot be loaded as a DurableState actor, which would lose its events', async () => {
    await using f = fixture()
    f.put(f.kit.spawn(basket()), 'a')
    await f.said.receiveMessage()
    const ref = f.kit.spawn(account('basket|1'))

    await f.replies.expectTerminated(ref)
    expect(f.persistence.metrics.recoveryFailures).toBe(1)
  })

  it('rejects a snapshotEvery of 0', () => {
    expect(() => basket({ snapshotEvery: 0 })).toThrow('snapshotEvery must be a whole number >= 1')
  })
})
