import {
  type ActorContext,
  type ActorFailed,
  ActorFailedEvents,
  type ActorRef,
  type ActorSystem,
  type Behavior,
  Behaviors,
  type CircuitBreaker,
  type DeadLetter,
  DeadLetterEvents,
  type EventKind,
  eventKind,
  type Extension,
  type Interceptor,
  type Listing,
  type Next,
  type Receptionist,
  ReceptionistCommand,
  type Registered,
  Routers,
  RoutingStrategy,
  ServiceKey,
  type SpawnCommand,
  SpawnProtocol,
  Topic,
  type TopicCommand,
} from '@troupe/actor'
import {
  ConsumerController,
  type ConsumerControllerCommand,
  type Delivery,
  ProducerController,
  type ProducerControllerCommand,
  type RequestNext,
} from '@troupe/actor/delivery'
import { describe, expectTypeOf, it } from 'vitest'

type Enter = { readonly type: 'Enter'; readonly plate: string; readonly replyTo: ActorRef<Reply> }
type Leave = { readonly type: 'Leave'; readonly plate: string }
type Public = Enter | Leave
type Reply = { readonly type: 'Admitted'; readonly space: number } | { readonly type: 'Full' }

const garage: Behavior<Public> = Behaviors.receive(() => Behaviors.same)

/** Never runs what it is given: in this file the compiler is the test (`npm run types`). */
function compiles(misuse: (...given: never[]) => unknown): void {
  expectTypeOf(misuse).toBeFunction()
}

describe('the types of behavior wrappers', () => {
  it('an Interceptor must have exactly the message type of its behavior', () => {
    expectTypeOf<Interceptor<Public>>().not.toExtend<Interceptor<Leave>>()
    expectTypeOf<Interceptor<Leave>>().not.toExtend<Interceptor<Public>>()
    compiles((): Interceptor<Public> => ({
      aroundReceive: (message, context, receive) => {
        expectTypeOf(message).toEqualTypeOf<Public>()
        expectTypeOf(context).toEqualTypeOf<ActorContext<Public>>()
        expectTypeOf(receive).returns.toEqualTypeOf<Next<Public>>()
        return receive(message)
      },
    }))
    compiles((): Interceptor<Public> => ({
      // @ts-expect-error: more than that comes
      aroundReceive: (message: Leave, _context, receive) => receive(message),
    }))
    compiles((): Interceptor<Public> => ({
      // @ts-expect-error: does not return
      aroundReceive: (message, _context, receive) => {
        void receive(message)
      },
    }))
    compiles((interceptor: Interceptor<Public>): Behavior<Public> =>
      Behaviors.intercept(
        Behaviors.receive((message) => {
          expectTypeOf(message).toEqualTypeOf<Public>()
          return Behaviors.same
        }),
        interceptor,
      ),
    )
  })

  it('transformMessages infers the outer message type, and must produce messages of the inner behavior', () => {
    const leave = Behaviors.receive<Leave>(() => Behaviors.same)
    const wanted: Behavior<string> = Behaviors.transformMessages(leave, (plate) => ({
      type: 'Leave',
      plate,
    }))
    const said = Behaviors.transformMessages(leave, (plate: string) => ({ type: 'Leave', plate }))
    expectTypeOf(wanted).toEqualTypeOf<Behavior<string>>()
    expectTypeOf(said).toEqualTypeOf<Behavior<string>>()
    // @ts-expect-error: not a message of the behavior
    compiles(() => Behaviors.transformMessages(leave, (plate: string) => ({ type: 'Exit', plate })))
  })

  it('monitor requires a ref that accepts all messages of the behavior', () => {
    compiles((probe: ActorRef<Public>) => Behaviors.monitor(probe, garage))
    // @ts-expect-error: the probe understands less
    compiles((probe: ActorRef<Leave>): Behavior<Public> => Behaviors.monitor(probe, garage))
  })

  it('orElse requires both behaviors to accept the same messages', () => {
    expectTypeOf(Behaviors.orElse(garage, garage)).toEqualTypeOf<Behavior<Public>>()
    const leave = Behaviors.receive<Leave>(() => Behaviors.same)
    // @ts-expect-error: the second would get what it does not understand
    compiles((): Behavior<Public> => Behaviors.orElse(garage, leave))
  })

  it('withLogFields types the message that its perMessage function receives, and logMessages rejects an unknown level', () => {
    const logged = Behaviors.withLogFields(garage, {
      perMessage: (message) => ({ plate: message.plate }),
    })
    expectTypeOf(logged).toEqualTypeOf<Behavior<Public>>()
    // @ts-expect-error: no such field
    compiles(() => Behaviors.withLogFields(garage, { perMessage: ({ color }) => ({ color }) }))
    // @ts-expect-error: no such level
    compiles(() => Behaviors.logMessages(garage, { level: 'fatal' }))
  })
})

describe('the types of services and routers', () => {
  const Garage = ServiceKey.create<Public>('garage')

  it('a ServiceKey is invariant in its message type, and a plain object is not a ServiceKey', () => {
    expectTypeOf(Garage).toEqualTypeOf<ServiceKey<Public>>()
    expectTypeOf<ServiceKey<Public>>().not.toExtend<ServiceKey<Leave>>()
    expectTypeOf<ServiceKey<Leave>>().not.toExtend<ServiceKey<Public>>()
    expectTypeOf<{ readonly name: string }>().not.toExtend<ServiceKey<Public>>()
  })

  it("register requires a ref that accepts the key's messages, and find returns a listing of that type", () => {
    compiles((receptionist: Receptionist, ref: ActorRef<Public>, less: ActorRef<Leave>) => {
      receptionist.register(Garage, ref)
      // @ts-expect-error: understands less than the key says
      receptionist.register(Garage, less)
      expectTypeOf(receptionist.find(Garage, { timeoutMs: 1 })).resolves.toEqualTypeOf<
        Listing<Public>
      >()
      // @ts-expect-error: is told of listings, which it does not understand
      receptionist.subscribe(Garage, ref)
    })
    expectTypeOf<Listing<Public>['serviceInstances']>().toEqualTypeOf<readonly ActorRef<Public>[]>()
  })

  it('receptionist commands require a reply ref that matches the message type of the key', () => {
    compiles((context: ActorContext<Listing<Public>>, receptionist: Receptionist) => {
      receptionist.subscribe(Garage, context.self)
      ReceptionistCommand.subscribe(Garage, context.self)
      // @ts-expect-error: listings of another service
      ReceptionistCommand.find(ServiceKey.create<Leave>('exit'), context.self)
    })
    compiles((replyTo: ActorRef<Registered<Leave>>, ref: ActorRef<Public>) =>
      // @ts-expect-error: hears of another service
      ReceptionistCommand.register(Garage, ref, replyTo),
    )
  })

  it('routers have the message type of their routees, and reject a routing strategy that handles only some of those messages', () => {
    const strategy = RoutingStrategy.consistentHashing((message: Public) => message.plate)
    expectTypeOf(Routers.pool(2, garage, { strategy })).toEqualTypeOf<Behavior<Public>>()
    expectTypeOf(Routers.group(Garage, { strategy })).toEqualTypeOf<Behavior<Public>>()
    compiles(() => Routers.pool(2, garage, { strategy: RoutingStrategy.roundRobin() }))
    compiles(() =>
      Routers.pool(2, garage, {
        broadcast: (message) => {
          expectTypeOf(message).toEqualTypeOf<Public>()
          return message.type === 'Leave'
        },
      }),
    )
    const narrow = RoutingStrategy.consistentHashing((message: Leave) => message.plate)
    // @ts-expect-error: it cannot tell the keys of all messages
    compiles(() => Routers.pool(2, garage, { strategy: narrow }))
    // @ts-expect-error: it cannot tell the keys of all messages
    compiles(() => Routers.group(Garage, { strategy: narrow }))
  })
})

describe('the types of Topic', () => {
  it('published messages and subscribers must match the message type of the topic', () => {
    expectTypeOf(Topic.create<Leave>('left')).toEqualTypeOf<Behavior<TopicCommand<Leave>>>()
    compiles((topic: ActorRef<TopicCommand<Leave>>, ref: ActorRef<Public>, to: ActorRef<Reply>) => {
      topic.tell({ type: 'Publish', message: { type: 'Leave', plate: '' } })
      topic.tell({ type: 'Subscribe', subscriber: ref })
      // @ts-expect-error: another type of message
      topic.tell({ type: 'Publish', message: { type: 'Full' } })
      // @ts-expect-error: does not understand it
      topic.tell({ type: 'Subscribe', subscriber: to })
    })
  })
})

describe('the types of SpawnProtocol', () => {
  it('the returned ref has the message type of the spawned behavior', () => {
    compiles((spawner: ActorRef<SpawnCommand>, replyTo: ActorRef<ActorRef<Reply>>) => {
      const spawned = SpawnProtocol.ask(spawner, garage, { timeoutMs: 1 })
      expectTypeOf(spawned).resolves.toEqualTypeOf<ActorRef<Public>>()
      // @ts-expect-error: waits for another actor
      SpawnProtocol.spawn(garage, replyTo)
    })
  })
})

describe('the types of the event stream', () => {
  type Sold = { readonly type: 'Sold'; readonly cents: number }
  const SoldEvents = eventKind<Sold>('Sold')

  it('subscribers and published events must match the type of the event kind', () => {
    expectTypeOf(SoldEvents).toEqualTypeOf<EventKind<Sold>>()
    expectTypeOf<{ readonly name: string }>().not.toExtend<EventKind<Sold>>()
    compiles((system: ActorSystem, ref: ActorRef<Sold | DeadLetter>, other: ActorRef<Leave>) => {
      system.eventStream.subscribe(SoldEvents, ref, (event) => event.cents > 0)
      system.eventStream.subscribe(DeadLetterEvents, ref)
      // @ts-expect-error: does not understand it
      system.eventStream.subscribe(SoldEvents, other)
      system.eventStream.publish(SoldEvents, { type: 'Sold', cents: 1 })
      // @ts-expect-error: not of this kind
      system.eventStream.publish(SoldEvents, { type: 'Sold', cents: '1' })
    })
  })

  it('a message adapter for ActorFailed is typed by that event, and can subscribe to ActorFailedEvents', () => {
    compiles((system: ActorSystem, context: ActorContext<Sold>) => {
      const adapter = context.messageAdapter<ActorFailed>((event) => {
        expectTypeOf(event.decision).toEqualTypeOf<'Resume' | 'Stop' | 'Restart'>()
        return { type: 'Sold', cents: 0 }
      })
      system.eventStream.subscribe(ActorFailedEvents, adapter)
    })
  })
})

describe('the types of system utilities', () => {
  it("system.extension returns the extension's instance type, and CircuitBreaker.call resolves to its callback's result type", () => {
    compiles((system: ActorSystem, extension: Extension<Map<string, number>>) => {
      expectTypeOf(system.extension(extension)).toEqualTypeOf<Map<string, number>>()
      // @ts-expect-error: another instance than the extension's
      system.registerExtension(extension, new Map<string, string>())
    })
    compiles((breaker: CircuitBreaker) => {
      expectTypeOf(breaker.call(async () => 5)).resolves.toEqualTypeOf<number>()
      expectTypeOf(breaker.call(() => 'text')).resolves.toEqualTypeOf<string>()
    })
  })

  it('ignoreRef can be used as a typed reply ref', () => {
    expectTypeOf<ActorSystem['ignoreRef']>().toExtend<ActorRef<Reply>>()
  })
})

describe('the types of reliable delivery', () => {
  it('require the producer, the consumer and their controllers to have compatible message types', () => {
    expectTypeOf(ProducerController.create<Leave>('p')).toEqualTypeOf<
      Behavior<ProducerControllerCommand<Leave>>
    >()
    expectTypeOf(ConsumerController.create<Leave>()).toEqualTypeOf<
      Behavior<ConsumerControllerCommand<Leave>>
    >()
    compiles(
      (
        producers: ActorRef<ProducerControllerCommand<Leave>>,
        consumers: ActorRef<ConsumerControllerCommand<Leave>>,
        others: ActorRef<ConsumerControllerCommand<Reply>>,
        wanting: ActorRef<RequestNext<Leave>>,
        getting: ActorRef<Delivery<Public>>,
        gettingLess: ActorRef<Delivery<Enter>>,
      ) => {
        producers.tell({ type: 'Start', producer: wanting })
        producers.tell({ type: 'RegisterConsumer', consumer: consumers })
        consumers.tell({ type: 'Start', deliverTo: getting })
        // @ts-expect-error: another type of message
        producers.tell({ type: 'RegisterConsumer', consumer: others })
        // @ts-expect-error: does not understand what is delivered
        consumers.tell({ type: 'Start', deliverTo: gettingLess })
      },
    )
    compiles((next: RequestNext<Leave>) => {
      next.sendNextTo.tell({ type: 'Leave', plate: '' })
      // @ts-expect-error: another type of message
      next.sendNextTo.tell({ type: 'Full' })
    })
  })
})
