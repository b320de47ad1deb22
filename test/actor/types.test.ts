import {
  type ActorContext,
  type ActorRef,
  ActorSystem,
  type Askable,
  askAgain,
  type AskOptions,
  askWithStatus,
  type Behavior,
  Behaviors,
  type Next,
  type OnMessage,
  type OnSignal,
  type Signal,
  type SpawnOptions,
  type StashBuffer,
  type StatusReply,
  type Supervise,
  SupervisorStrategy,
  type TimerScheduler,
} from '@troupe/actor'
import { type EntityRef } from '@troupe/sharding'
import { describe, expectTypeOf, it } from 'vitest'

type Enter = { readonly type: 'Enter'; readonly plate: string; readonly replyTo: ActorRef<Reply> }
type Leave = { readonly type: 'Leave'; readonly plate: string }
type Public = Enter | Leave
type Private = { readonly type: 'Tick' }
type Reply = { readonly type: 'Admitted'; readonly space: number } | { readonly type: 'Full' }

const options: AskOptions = { timeoutMs: 1 }

/** Never runs what it is given: in this file the compiler is the test (`npm run types`). */
function compiles(misuse: (...given: never[]) => unknown): void {
  expectTypeOf(misuse).toBeFunction()
}

describe('the Behavior type', () => {
  it('makes Behavior<A | B> assignable to Behavior<A>, but not the reverse', () => {
    expectTypeOf<Behavior<Public | Private>>().toExtend<Behavior<Public>>()
    expectTypeOf<Behavior<Public>>().not.toExtend<Behavior<Public | Private>>()
    expectTypeOf<Behavior<unknown>>().toExtend<Behavior<Public>>()
    expectTypeOf<Supervise<Public | Private>>().toExtend<Supervise<Public>>()
    expectTypeOf<Supervise<Public>>().not.toExtend<Supervise<Public | Private>>()
  })

  it('allows a behavior with private messages to be typed by its public protocol without a cast', () => {
    const garage = (): Behavior<Public> =>
      Behaviors.setup<Public | Private>((context) => {
        context.timers.startSingleTimer('t', { type: 'Tick' }, 1_000)
        return Behaviors.receive((message) => {
          expectTypeOf(message).toEqualTypeOf<Public | Private>()
          return message.type === 'Tick' ? Behaviors.stopped : Behaviors.same
        })
      })
    expectTypeOf(garage).returns.toEqualTypeOf<Behavior<Public>>()
  })

  it('accepts Behaviors.same, unhandled, stopped, stoppedWith, empty and ignore for any message type', () => {
    for (const each of ['same', 'unhandled', 'stopped', 'empty', 'ignore'] as const) {
      expectTypeOf(Behaviors[each]).toExtend<Behavior<Public>>()
      expectTypeOf(Behaviors[each]).toExtend<Behavior<never>>()
    }
    expectTypeOf(Behaviors.stoppedWith(() => undefined)).toExtend<Behavior<Public>>()
  })

  it('is not satisfied by plain objects, promises, functions or refs', () => {
    expectTypeOf<object>().not.toExtend<Behavior<Public>>()
    expectTypeOf<Promise<Behavior<Public>>>().not.toExtend<Behavior<Public>>()
    expectTypeOf<() => Behavior<Public>>().not.toExtend<Behavior<Public>>()
    expectTypeOf<ActorRef<Public>>().not.toExtend<Behavior<Public>>()
    expectTypeOf<undefined>().not.toExtend<Next<Public>>()
    expectTypeOf<void>().not.toExtend<Next<Public>>()
    // @ts-expect-error: an object is no behavior
    compiles((): Behavior<Public> => Behaviors.receive(() => ({})))
    // @ts-expect-error: nor is the function that would make one
    compiles((make: () => Behavior<Public>): Behavior<Public> => Behaviors.receive(() => make))
  })

  it("infers its message type from the expected type or from the handler's parameter", () => {
    const wanted: Behavior<Public> = Behaviors.receive((message, context) => {
      expectTypeOf(message).toEqualTypeOf<Public>()
      expectTypeOf(context).toEqualTypeOf<ActorContext<Public>>()
      return Behaviors.same
    })
    const said = Behaviors.receive((message: Leave) =>
      message.plate === '' ? Behaviors.stopped : Behaviors.same,
    )
    expectTypeOf(said).toEqualTypeOf<Behavior<Leave>>()
    expectTypeOf(wanted).toEqualTypeOf<Behavior<Public>>()
    expectTypeOf(
      Behaviors.receive((message) => {
        expectTypeOf(message).toBeUnknown()
        return Behaviors.same
      }),
    ).toEqualTypeOf<Behavior<unknown>>()
    // @ts-expect-error: a behavior for fewer messages cannot follow
    compiles((few: Behavior<Leave>): Behavior<Public> => Behaviors.receive(() => few))
  })

  it('allows an async message handler, but not an async setup or signal handler', () => {
    expectTypeOf<Promise<Behavior<Public>>>().toExtend<Next<Public>>()
    compiles((): Behavior<Public> => Behaviors.receive(async () => Behaviors.same))
    expectTypeOf<ReturnType<OnSignal<Public>>>().toEqualTypeOf<Behavior<Public>>()
    // @ts-expect-error: a setup cannot be async
    compiles((): Behavior<Public> => Behaviors.setup(async () => Behaviors.same))
    // @ts-expect-error: nor can a handler of signals
    compiles(() => Behaviors.receiveSignal<Public>(async () => Behaviors.same))
    // @ts-expect-error: an async handler has to return as well
    compiles((): Behavior<Public> => Behaviors.receive(async () => {}))
  })

  it('rejects a handler that returns nothing for some or all messages', () => {
    // @ts-expect-error: returns nothing
    compiles(() => Behaviors.receive<Private>(() => {}))
    compiles(() =>
      // @ts-expect-error: nothing is returned for Leave
      Behaviors.receive<Public>((message) => {
        if (message.type === 'Enter') return Behaviors.same
      }),
    )
    compiles((message: Public): Behavior<Public> => {
      if (message.type === 'Enter') return Behaviors.same
      // @ts-expect-error: Leave is not handled
      message satisfies never
      return Behaviors.same
    })
  })

  it('passes signal handlers a closed union of five signal types', () => {
    compiles((signal: Signal): Behavior<Public> => {
      switch (signal.type) {
        case 'PostStop':
        case 'PreRestart':
          return Behaviors.same
        case 'Terminated':
          expectTypeOf(signal.ref).toEqualTypeOf<ActorRef<never>>()
          return Behaviors.same
        case 'ChildFailed':
        case 'MessageAdaptionFailure':
          expectTypeOf(signal.cause).toBeUnknown()
          return Behaviors.same
        default:
          return signal satisfies never
      }
    })
    expectTypeOf<OnMessage<Public>>().parameters.toEqualTypeOf<[Public, ActorContext<Public>]>()
  })

  it('keeps its message type under Behaviors.supervise', () => {
    const supervised = Behaviors.supervise(Behaviors.receive<Public>(() => Behaviors.same))
    expectTypeOf(supervised.onFailure(SupervisorStrategy.resume)).toEqualTypeOf<Behavior<Public>>()
    compiles(() => supervised.onFailure(SupervisorStrategy.stop, RangeError))
    // @ts-expect-error: not a class of errors
    compiles(() => supervised.onFailure(SupervisorStrategy.stop, 'RangeError'))
    // @ts-expect-error: a backoff needs its bounds
    compiles(() => SupervisorStrategy.restartWithBackoff({ minMs: 1 }))
  })
})

describe('the ActorRef type', () => {
  it('makes ActorRef<A | B> assignable to ActorRef<A>, but not the reverse', () => {
    expectTypeOf<ActorRef<Public | Private>>().toExtend<ActorRef<Public>>()
    expectTypeOf<ActorRef<Public>>().not.toExtend<ActorRef<Public | Private>>()
    expectTypeOf<ActorRef<Public>>().toExtend<ActorRef<never>>()
    expectTypeOf<ActorRef<unknown>>().toExtend<ActorRef<Public>>()
  })

  it('is contravariant in its message type even inside arrays and objects, as are ActorSystem, Askable and EntityRef', () => {
    expectTypeOf<ActorSystem<Leave>>().toExtend<ActorRef<Leave>>()
    expectTypeOf<ActorSystem<Leave>>().not.toExtend<ActorRef<Public>>()
    expectTypeOf<ActorSystem<Public>>().toExtend<ActorSystem>()
    expectTypeOf<ActorRef<Public>>().toExtend<Askable<Leave>>()
    expectTypeOf<ActorRef<Leave>>().not.toExtend<Askable<Public>>()
    expectTypeOf<Askable<Leave>>().not.toExtend<Askable<Public>>()
    expectTypeOf<EntityRef<Public>>().toExtend<Askable<Leave>>()
    expectTypeOf<EntityRef<Leave>>().not.toExtend<Askable<Public>>()
    expectTypeOf<EntityRef<Leave>>().not.toExtend<EntityRef<Public>>()
    expectTypeOf<TimerScheduler<Public>>().toExtend<TimerScheduler<Leave>>()
    expectTypeOf<TimerScheduler<Leave>>().not.toExtend<TimerScheduler<Public>>()
    expectTypeOf<StashBuffer<Leave>>().not.toExtend<StashBuffer<Public>>()
    expectTypeOf<ActorContext<Leave>>().not.toExtend<ActorContext<Public>>()
    expectTypeOf<SpawnOptions<Public>>().toExtend<SpawnOptions<Leave>>()
    expectTypeOf<SpawnOptions<Leave>>().not.toExtend<SpawnOptions<Public>>()
    expectTypeOf<readonly ActorRef<Leave>[]>().not.toExtend<readonly ActorRef<Public>[]>()
    expectTypeOf<{ replyTo: ActorRef<Leave> }>().not.toExtend<{ replyTo: ActorRef<Public> }>()
  })

  it("rejects messages that do not match the actor's message type", () => {
    compiles((ref: ActorRef<Public>, self: ActorRef<Private>) => {
      // @ts-expect-error: a private message
      ref.tell({ type: 'Tick' })
      // @ts-expect-error: a misspelt field
      ref.tell({ type: 'Leave', plte: 'B-TR 1' })
      // @ts-expect-error: a field of the wrong type
      ref.tell({ type: 'Leave', plate: 12 })
      // @ts-expect-error: an address that would not understand the reply
      ref.tell({ type: 'Enter', plate: 'B-TR 1', replyTo: self })
      // @ts-expect-error: nothing can be told to "some actor"
      ;(ref as ActorRef<never>).tell({ type: 'Leave', plate: 'B-TR 1' })
    })
  })
})

describe('the types of ask', () => {
  const enter =
    (plate: string) =>
    (replyTo: ActorRef<Reply>): Enter => ({ type: 'Enter', plate, replyTo })

  it('the reply type is inferred from the message factory, a type argument or the expected return type', () => {
    const fromMaker = (ref: ActorRef<Public>) => ref.ask(enter('B-TR 1'), options)
    expectTypeOf(fromMaker).returns.toEqualTypeOf<Promise<Reply>>()

    const fromCall = (ref: ActorRef<Public>) =>
      ref.ask<Reply>((replyTo) => ({ type: 'Enter', plate: '', replyTo }), options)
    expectTypeOf(fromCall).returns.toEqualTypeOf<Promise<Reply>>()

    const fromWanted = (ref: ActorRef<Public>): Promise<Reply> =>
      ref.ask((replyTo) => ({ type: 'Enter', plate: '', replyTo }), options)
    expectTypeOf(fromWanted).returns.toEqualTypeOf<Promise<Reply>>()
  })

  it('askAgain and askWithStatus infer the reply type from the message factory, and askAgain rejects a mismatched type', () => {
    const again = { ...options, attempts: 2 }
    type Refusable = { readonly type: 'Try'; readonly replyTo: ActorRef<StatusReply<number>> }
    const repeated = (ref: ActorRef<Public>, entity: EntityRef<Public>) => [
      ref.ask((replyTo: ActorRef<Reply>) => ({ type: 'Enter', plate: '', replyTo }), options),
      askAgain(ref, (replyTo: ActorRef<Reply>) => ({ type: 'Enter', plate: '', replyTo }), again),
      askAgain(
        entity,
        (replyTo: ActorRef<Reply>) => ({ type: 'Enter', plate: '', replyTo }),
        again,
      ),
      askAgain(ref, enter(''), again),
    ]
    expectTypeOf(repeated).returns.toEqualTypeOf<Promise<Reply>[]>()
    const refusable = (ref: ActorRef<Refusable>) =>
      askWithStatus(
        ref,
        (replyTo: ActorRef<StatusReply<number>>) => ({ type: 'Try', replyTo }),
        options,
      )
    expectTypeOf(refusable).returns.toEqualTypeOf<Promise<number>>()
    type Other = { readonly type: 'Other'; readonly replyTo: ActorRef<Reply> }
    compiles((ref: ActorRef<Public>, other: (replyTo: ActorRef<Reply>) => Other) => {
      // @ts-expect-error: no such message
      void askAgain(ref, other, again)
      // @ts-expect-error: a number is not what comes
      void askAgain<Public, number>(ref, enter(''), again)
    })
  })

  it('an ask does not compile if its reply type cannot be inferred, and its result is not typed as any', () => {
    compiles((ref: ActorRef<Public>, entity: EntityRef<Public>) => {
      // @ts-expect-error: the reply is not named
      void ref.ask((replyTo) => ({ type: 'Enter', plate: '', replyTo }), options)
      // @ts-expect-error: nor that of an entity
      void entity.ask((replyTo) => ({ type: 'Enter', plate: '', replyTo }), options)
      expectTypeOf(ref.ask(enter(''), options)).resolves.not.toBeAny()
    })
  })

  it('a wrong reply type, a missing replyTo or a missing timeout does not compile', () => {
    compiles((ref: ActorRef<Public>) => {
      // @ts-expect-error: a number is not what comes
      void ref.ask<number>((replyTo) => ({ type: 'Enter', plate: '', replyTo }), options)
      // @ts-expect-error: part of what comes is not enough
      void ref.ask<{ type: 'Full' }>((replyTo) => ({ type: 'Enter', plate: '', replyTo }), options)
      // @ts-expect-error: no address
      void ref.ask<Reply>(() => ({ type: 'Enter', plate: '' }), options)
      // @ts-expect-error: no default timeout
      void ref.ask<Reply>(enter(''))
      // @ts-expect-error: not awaited
      expectTypeOf(ref.ask(enter(''), options).type)
    })
  })
})
