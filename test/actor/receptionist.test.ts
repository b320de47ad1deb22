import {
  type ActorRef,
  type ActorSystem,
  type Behavior,
  Behaviors,
  type Deregistered,
  type Listing,
  Receptionist,
  ReceptionistCommand,
  type Registered,
  ServiceKey,
} from '@troupe/actor'
import { type LocalServices, ReceptionistCore } from '@troupe/actor/spi'
import { ActorTestKit, type TestProbe } from '@troupe/testkit'
import { describe, expect, expectTypeOf, it } from 'vitest'

type Ping =
  | { readonly type: 'Ping'; readonly replyTo: ActorRef<'Pong'> }
  | { readonly type: 'Stop' }

const pingKey = ServiceKey.create<Ping>('ping')
const otherKey = ServiceKey.create<Ping>('other')

const pinger = (): Behavior<Ping> =>
  Behaviors.receive((message) => {
    if (message.type === 'Stop') return Behaviors.stopped
    message.replyTo.tell('Pong')
    return Behaviors.same
  })

const fixture = (kit: ActorTestKit) => ({
  receptionist: Receptionist.get(kit.system),
  listings: kit.createProbe<Listing<Ping>>(),
  start: () => kit.spawn(pinger()),
})

/** The next listing, which must be of exactly `services`. */
const expectListing = async (
  listings: TestProbe<Listing<Ping>>,
  services: readonly ActorRef<Ping>[],
): Promise<Listing<Ping>> => {
  const listing = await listings.expectMessage()
  expect(paths(listing.serviceInstances)).toEqual(paths(services))
  return listing
}

const paths = (refs: readonly ActorRef<never>[]): readonly string[] =>
  refs.map(({ path }) => path).toSorted()

describe('Receptionist', () => {
  it('has one instance per system, at /system/receptionist', async () => {
    await using kit = ActorTestKit.create()

    const { ref } = Receptionist.get(kit.system)

    expect(ref.path).toBe('/system/receptionist')
    expect(Receptionist.get(kit.system)).toBe(Receptionist.get(kit.system))
  })

  it('confirms a registration, and lists the registered actor', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, listings, start } = fixture(kit)
    const confirmed = kit.createProbe<Registered<Ping>>()
    const service = start()

    receptionist.register(pingKey, service, confirmed.ref)
    receptionist.ref.tell(ReceptionistCommand.find(pingKey, listings.ref))

    await confirmed.expectMessage({ type: 'Registered', key: pingKey, service })
    const listing = await expectListing(listings, [service])
    expect(listing.key.name).toBe('ping')
    expect(listing.allServiceInstances).toEqual(listing.serviceInstances)
    expect(listing.servicesWereAddedOrRemoved).toBe(true)
  })

  it('returns an empty listing for a key without registrations', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, listings } = fixture(kit)

    receptionist.ref.tell(ReceptionistCommand.find(pingKey, listings.ref))

    await expectListing(listings, [])
    await listings.expectNoMessage()
  })

  it('replies to Find once, and does not send later changes', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, listings, start } = fixture(kit)
    receptionist.ref.tell(ReceptionistCommand.find(pingKey, listings.ref))
    await expectListing(listings, [])

    receptionist.register(pingKey, start())

    await listings.expectNoMessage()
  })

  it('sends a subscriber the current listing at once, and a new listing after each change', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, listings, start } = fixture(kit)
    const [first, second] = [start(), start()]

    receptionist.subscribe(pingKey, listings.ref)
    await expectListing(listings, [])
    receptionist.register(pingKey, first)
    await expectListing(listings, [first])
    receptionist.register(pingKey, second)
    await expectListing(listings, [first, second])
    receptionist.deregister(pingKey, first)
    await expectListing(listings, [second])
  })

  it('confirms a duplicate registration without changing the listing', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, listings, start } = fixture(kit)
    const confirmed = kit.createProbe<Registered<Ping>>()
    const service = start()
    receptionist.subscribe(pingKey, listings.ref)
    receptionist.register(pingKey, service, confirmed.ref)
    receptionist.register(pingKey, service, confirmed.ref)

    await confirmed.receiveMessages(2)
    await expectListing(listings, [])
    await expectListing(listings, [service])
    await listings.expectNoMessage()

    receptionist.deregister(pingKey, service)
    await expectListing(listings, [])
  })

  it('removes an actor from all of its keys when the actor stops', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, listings, start } = fixture(kit)
    const others = kit.createProbe<Listing<Ping>>()
    const service = start()
    for (const key of [pingKey, otherKey]) receptionist.register(key, service)
    receptionist.subscribe(pingKey, listings.ref)
    receptionist.subscribe(otherKey, others.ref)
    await expectListing(listings, [service])
    await expectListing(others, [service])

    service.tell({ type: 'Stop' })

    await expectListing(listings, [])
    await expectListing(others, [])
    await listings.expectNoMessage()
  })

  it("keeps an actor's other registrations when it is deregistered from one key", async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, start } = fixture(kit)
    const service = start()
    for (const key of [pingKey, otherKey]) receptionist.register(key, service)

    receptionist.deregister(pingKey, service)
    const found = await receptionist.find(otherKey, { timeoutMs: 1_000 })

    expect(found.serviceInstances).toEqual([service])
    expect((await receptionist.find(pingKey, { timeoutMs: 1_000 })).serviceInstances).toEqual([])
  })

  it('still removes a stopped actor that was earlier deregistered from another of its keys', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, listings, start } = fixture(kit)
    const service = start()
    for (const key of [pingKey, otherKey]) receptionist.register(key, service)
    receptionist.deregister(otherKey, service)
    receptionist.subscribe(pingKey, listings.ref)
    await expectListing(listings, [service])

    service.tell({ type: 'Stop' })

    await expectListing(listings, [])
  })

  it('accepts a new registration of an actor that was deregistered', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, listings, start } = fixture(kit)
    const service = start()
    receptionist.register(pingKey, service)
    receptionist.deregister(pingKey, service)
    receptionist.register(pingKey, service)
    receptionist.subscribe(pingKey, listings.ref)
    await expectListing(listings, [service])

    service.tell({ type: 'Stop' })

    await expectListing(listings, [])
  })

  it('confirms a deregistration even if the actor was never registered', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, listings, start } = fixture(kit)
    const confirmed = kit.createProbe<Deregistered<Ping>>()
    const service = start()
    receptionist.subscribe(pingKey, listings.ref)
    await expectListing(listings, [])

    receptionist.deregister(pingKey, service, confirmed.ref)

    await confirmed.expectMessage({ type: 'Deregistered', key: pingKey, service })
    await listings.expectNoMessage()
  })

  it('does not list an actor that had already stopped when it was registered', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, start } = fixture(kit)
    const service = start()
    await kit.stop(service)

    receptionist.register(pingKey, service)
    await kit.settle()

    const found = await receptionist.find(pingKey, { timeoutMs: 1_000 })
    expect(found.serviceInstances).toEqual([])
  })

  it('does not stop a deregistered actor from replying through a ref that came from an earlier listing', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, start } = fixture(kit)
    const service = start()
    receptionist.register(pingKey, service)
    const { serviceInstances } = await receptionist.find(pingKey, { timeoutMs: 1_000 })

    receptionist.deregister(pingKey, service)

    const answer = serviceInstances[0]?.ask<'Pong'>((replyTo) => ({ type: 'Ping', replyTo }), {
      timeoutMs: 1_000,
    })
    expect(await answer).toBe('Pong')
  })

  it('sends no listings to subscribers that have unsubscribed or stopped', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, listings, start } = fixture(kit)
    const subscriber = kit.spawn(Behaviors.ignore)
    receptionist.subscribe(pingKey, listings.ref)
    receptionist.subscribe(pingKey, subscriber)
    await expectListing(listings, [])
    await kit.stop(subscriber)
    receptionist.unsubscribe(pingKey, listings.ref)

    receptionist.register(pingKey, start())

    await listings.expectNoMessage()
    expect(kit.deadLetters).toEqual([])
  })

  it('sends one listing per change to an actor that subscribed twice', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, listings, start } = fixture(kit)
    receptionist.subscribe(pingKey, listings.ref)
    receptionist.subscribe(pingKey, listings.ref)
    await listings.receiveMessages(2)

    const service = start()
    receptionist.register(pingKey, service)

    await expectListing(listings, [service])
    await listings.expectNoMessage()
  })

  it('removes the subscription of a message adapter when its owner stops', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, start } = fixture(kit)
    const seen: number[] = []
    const owner = kit.spawn(
      Behaviors.setup<number | 'Stop'>((context) => {
        receptionist.subscribe(
          pingKey,
          context.messageAdapter((listing) => listing.serviceInstances.length),
        )
        return Behaviors.receive((message) => {
          if (message === 'Stop') return Behaviors.stopped
          seen.push(message)
          return Behaviors.same
        })
      }),
    )
    await kit.settle()
    receptionist.register(pingKey, start())
    await kit.settle()

    owner.tell('Stop')
    await kit.settle()
    receptionist.register(pingKey, start())
    await kit.settle()

    expect(seen).toEqual([0, 1])
    expect(kit.deadLetters).toEqual([])
  })

  it('does not notify a subscriber of changes to another key', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, listings, start } = fixture(kit)
    receptionist.subscribe(otherKey, listings.ref)
    await expectListing(listings, [])

    receptionist.register(pingKey, start())

    await listings.expectNoMessage()
  })

  it('treats two service keys with the same name as the same key', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, start } = fixture(kit)
    const service = start()
    receptionist.register(ServiceKey.create<Ping>('ping'), service)

    const found = await receptionist.find(pingKey, { timeoutMs: 1_000 })

    expect(found.serviceInstances).toEqual([service])
  })

  it('can be queried by an actor with context.ask', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, start } = fixture(kit)
    const count = kit.createProbe<number>()
    receptionist.register(pingKey, start())

    kit.spawn(
      Behaviors.setup<number>((context) => {
        context.ask(
          receptionist.ref,
          (replyTo: ActorRef<Listing<Ping>>) => ReceptionistCommand.find(pingKey, replyTo),
          { timeoutMs: 1_000 },
          (listing) => listing.serviceInstances.length,
          () => -1,
        )
        return Behaviors.receive((message) => {
          count.ref.tell(message)
          return Behaviors.same
        })
      }),
    )

    await count.expectMessage(1)
  })

  it('keeps its registrations after it receives malformed commands', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, start } = fixture(kit)
    receptionist.register(pingKey, start())

    receptionist.ref.tell({ type: 'Find' } as unknown as ReceptionistCommand)
    receptionist.ref.tell({ type: 'Nonsense' } as unknown as ReceptionistCommand)

    const found = await receptionist.find(pingKey, { timeoutMs: 1_000 })
    expect(found.serviceInstances).toHaveLength(1)
  })

  it('requires a service key to have a non-empty name', () => {
    expect(() => ServiceKey.create('')).toThrow('a service key needs a name')
  })
})

describe('the types of Receptionist', () => {
  it('require services, subscribers and listings to match the message type of the key', () => {
    const misuse = (system: ActorSystem, strings: ActorRef<string>, pings: ActorRef<Ping>) => {
      const receptionist = Receptionist.get(system)
      receptionist.register(pingKey, pings)
      // @ts-expect-error: this actor does not understand pings
      receptionist.register(pingKey, strings)
      // @ts-expect-error: nor does it understand listings
      receptionist.subscribe(pingKey, strings)
      // @ts-expect-error: nor may a command say so
      ReceptionistCommand.register(pingKey, strings)
      return receptionist.find(pingKey, { timeoutMs: 1 })
    }

    expectTypeOf(misuse).returns.toEqualTypeOf<Promise<Listing<Ping>>>()
    expectTypeOf<ServiceKey<Ping>>().not.toExtend<ServiceKey<string>>()
    expectTypeOf<ServiceKey<Ping>>().not.toExtend<
      ServiceKey<Extract<Ping, { readonly type: 'Stop' }>>
    >()
    expectTypeOf<ServiceKey<Ping>>().not.toExtend<ServiceKey<Ping | string>>()
  })

  it('allow an actor with a wider message type to register under a key', () => {
    const wide = (system: ActorSystem, ref: ActorRef<Ping | string>) =>
      Receptionist.get(system).register(pingKey, ref)

    expectTypeOf(wide).returns.toBeVoid()
  })
})

describe('a receptionist linked to a cluster', () => {
  const linked = async (kit: ActorTestKit) => {
    const receptionist = ReceptionistCore.of(kit.system)
    const observer = kit.createProbe<LocalServices>()
    const link = receptionist.linkToCluster('a:1', observer.ref)
    await kit.settle()
    return { receptionist, observer, link }
  }

  it('reports its local registrations to the cluster at once and after each change', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist: before, start } = fixture(kit)
    const [first, second] = [start(), start()]
    before.register(pingKey, first)
    await kit.settle()

    const { receptionist, observer } = await linked(kit)
    const expectChange = (added: ActorRef<never>[], removed: ActorRef<never>[]) =>
      observer.expectMessage({ type: 'LocalServices', name: 'ping', added, removed })
    await expectChange([first], [])
    receptionist.register(pingKey, second)
    await expectChange([second], [])
    first.tell({ type: 'Stop' })
    await expectChange([], [first])
    receptionist.deregister(pingKey, second)
    await expectChange([], [second])
  })

  it('lists remote services, and indicates when only their reachability has changed', async () => {
    await using kit = ActorTestKit.create()
    const { listings, start } = fixture(kit)
    const { receptionist, link } = await linked(kit)
    const elsewhere = start()
    receptionist.subscribe(pingKey, listings.ref)
    await expectListing(listings, [])
    const tell = (isReachable: boolean): void =>
      link.tell({
        type: 'RemoteServices',
        name: 'ping',
        instances: [{ ref: elsewhere, isReachable }],
      })

    tell(true)
    const added = await expectListing(listings, [elsewhere])
    tell(true)
    tell(false)
    const unreachable = await expectListing(listings, [])

    expect(added.servicesWereAddedOrRemoved).toBe(true)
    expect(unreachable.servicesWereAddedOrRemoved).toBe(false)
    expect(unreachable.allServiceInstances).toEqual([elsewhere])
  })

  it('removes remote services, and keeps local services, when the cluster link stops', async () => {
    await using kit = ActorTestKit.create()
    const { listings, start } = fixture(kit)
    const { receptionist } = await linked(kit)
    const observer = kit.spawn(Behaviors.ignore)
    const link = receptionist.linkToCluster('a:1', observer)
    const [here, elsewhere] = [start(), start()]
    receptionist.register(pingKey, here)
    link.tell({
      type: 'RemoteServices',
      name: 'ping',
      instances: [{ ref: elsewhere, isReachable: true }],
    })
    receptionist.subscribe(pingKey, listings.ref)
    await expectListing(listings, [here, elsewhere])
    // That the observer is not a subscriber any more does not mean that its end does not matter.
    receptionist.subscribe(otherKey, observer)
    receptionist.unsubscribe(otherKey, observer)

    await kit.stop(observer)

    await expectListing(listings, [here])
  })

  it('rejects the registration of an actor from another node', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist } = await linked(kit)
    const foreign = { path: 'troupe://b:1/user/a', isLocal: false } as unknown as ActorRef<Ping>

    const asked = receptionist.ref.ask(
      (replyTo: ActorRef<Registered<Ping>>) =>
        ReceptionistCommand.register(pingKey, foreign, replyTo),
      { timeoutMs: 60_000 },
    )

    await expect(asked).rejects.toMatchObject({ code: 'NOT_DELIVERED' })
    const found = await receptionist.find(pingKey, { timeoutMs: 1_000 })
    expect(found.serviceInstances).toEqual([])
    expect(kit.deadLetters.map(({ reason }) => reason)).toEqual(['ServiceNotLocal'])
  })
})
