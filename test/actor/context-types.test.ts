import {
  type ActorContext,
  type ActorRef,
  type AskOptions,
  type Behavior,
  Behaviors,
  type Next,
} from '@troupe/actor'
import { type ActorTestKit, type TestProbe } from '@troupe/testkit'
import { describe, expectTypeOf, it } from 'vitest'

type Enter = { readonly type: 'Enter'; readonly plate: string; readonly replyTo: ActorRef<Reply> }
type Leave = { readonly type: 'Leave'; readonly plate: string }
type Public = Enter | Leave
type Reply = { readonly type: 'Admitted'; readonly space: number } | { readonly type: 'Full' }

const options: AskOptions = { timeoutMs: 1 }

/** Never runs what it is given: in this file the compiler is the test (`npm run types`). */
function compiles(misuse: (...given: never[]) => unknown): void {
  expectTypeOf(misuse).toBeFunction()
}

describe('the types of ActorContext', () => {
  type Own = { readonly type: 'Got'; readonly value: number } | { readonly type: 'Failed' }

  const enter =
    (plate: string) =>
    (replyTo: ActorRef<Reply>): Enter => ({ type: 'Enter', plate, replyTo })

  it('ask infers the request and reply types, and requires the mapped result to be a message of the actor', () => {
    type Decision =
      | { readonly type: 'Decided'; readonly isIn: boolean }
      | { readonly type: 'Silent' }
    compiles((context: ActorContext<Decision>, garage: ActorRef<Public>) => {
      context.ask(
        garage,
        (replyTo) => ({ type: 'Enter', plate: '', replyTo }),
        options,
        (reply: Reply) => ({ type: 'Decided', isIn: reply.type === 'Admitted' }),
        () => ({ type: 'Silent' }),
      )
      context.ask(
        garage,
        enter(''),
        options,
        (reply) => {
          expectTypeOf(reply).toEqualTypeOf<Reply>()
          return { type: 'Decided', isIn: reply.type === 'Admitted' }
        },
        (error) => {
          expectTypeOf(error).toBeUnknown()
          return { type: 'Silent' }
        },
      )
      context.ask(
        garage,
        // @ts-expect-error: not a message of what is asked
        (replyTo) => ({ type: 'Entre', plate: '', replyTo }),
        options,
        (reply: Reply) => ({ type: 'Decided', isIn: reply.type === 'Admitted' }),
        () => ({ type: 'Silent' }),
      )
      context.ask(
        garage,
        enter(''),
        options,
        // @ts-expect-error: not a message of ours
        () => ({ type: 'Unknown' }),
        () => ({ type: 'Silent' }),
      )
      context.ask(
        garage,
        // @ts-expect-error: the reply is not named
        (replyTo) => ({ type: 'Enter', plate: '', replyTo }),
        options,
        () => ({ type: 'Silent' }),
        () => ({ type: 'Silent' }),
      )
    })
  })

  it("timers, receive timeouts, watchWith and the stash accept only the actor's own message type", () => {
    compiles((context: ActorContext<Own>, other: ActorRef<Public>) => {
      context.timers.startSingleTimer('k', { type: 'Failed' }, 1)
      context.setReceiveTimeout(1, { type: 'Failed' }, { ignoring: (each) => each.type === 'Got' })
      context.watchWith(other, { type: 'Got', value: 1 })
      context.stash(1).stash({ type: 'Failed' })
      // @ts-expect-error: not ours
      context.timers.startSingleTimer('k', { type: 'Leave', plate: '' }, 1)
      // @ts-expect-error: not ours
      context.timers.startTimerWithFixedDelay('k', { type: 'Tick' }, 1)
      // @ts-expect-error: not ours
      context.timers.startTimerAtFixedRate('k', { type: 'Tick' }, 1)
      // @ts-expect-error: not ours
      context.setReceiveTimeout(1, { type: 'Tick' })
      // @ts-expect-error: not ours
      context.watchWith(other, { type: 'Tick' })
      // @ts-expect-error: not ours
      context.stash(1).stash({ type: 'Tick' })
    })
  })

  it("messageAdapter returns a ref of the adapter's input type, and its function must return the actor's own message type", () => {
    compiles((context: ActorContext<Own>) => {
      const explicit = context.messageAdapter<Reply>((reply) =>
        reply.type === 'Full' ? { type: 'Failed' } : { type: 'Got', value: reply.space },
      )
      expectTypeOf(explicit).toEqualTypeOf<ActorRef<Reply>>()
      const inferred = context.messageAdapter((value: number) => ({ type: 'Got', value }))
      expectTypeOf(inferred).toEqualTypeOf<ActorRef<number>>()
      const wanted: ActorRef<number> = context.messageAdapter((value) => ({ type: 'Got', value }))
      expectTypeOf(wanted).toEqualTypeOf<ActorRef<number>>()
      // @ts-expect-error: not a message of ours
      context.messageAdapter((value: number) => ({ type: 'Got', value: `${value}` }))
      // @ts-expect-error: what is adapted is not known
      context.messageAdapter((value) => ({ type: 'Got', value }))
    })
  })

  it('pipeToSelf types the value of the promise, and requires an error mapping function', () => {
    compiles((context: ActorContext<Own>, promise: Promise<number>) => {
      context.pipeToSelf(
        promise,
        (value) => ({ type: 'Got', value }),
        (error) => {
          expectTypeOf(error).toBeUnknown()
          return { type: 'Failed' }
        },
      )
      context.pipeToSelf(
        promise,
        // @ts-expect-error: not a message of ours
        (value) => ({ type: 'Got', value: `${value}` }),
        () => ({ type: 'Failed' }),
      )
      // @ts-expect-error: who says nothing about failure has not thought about it
      context.pipeToSelf(promise, (value) => ({ type: 'Got', value }))
    })
  })

  it("spawn types the child's ref and options by the child's behavior", () => {
    compiles((context: ActorContext<Own>, garage: Behavior<Public>) => {
      const child = context.spawn(garage, 'child', {
        priority: (message) => {
          expectTypeOf(message).toEqualTypeOf<Public>()
          return message.type === 'Leave' ? 0 : 1
        },
      })
      expectTypeOf(child).toEqualTypeOf<ActorRef<Public>>()
      // @ts-expect-error: the mailbox holds more than that
      context.spawn(garage, 'child', { priority: (message: Leave) => message.plate.length })
      // @ts-expect-error: no such option
      context.spawn(garage, 'child', { mailboxSize: 1 })
      context.scheduleOnce(1, child, { type: 'Leave', plate: '' })
      // @ts-expect-error: not understood there
      context.scheduleOnce(1, child, { type: 'Tick' })
    })
  })

  it("delegate accepts only a behavior that handles all of the actor's messages", () => {
    compiles((context: ActorContext<Public>, message: Public, other: Behavior<Public>) => {
      expectTypeOf(context.delegate(other, message)).toEqualTypeOf<Next<Public>>()
    })
    compiles((context: ActorContext<Public>, message: Public, other: Behavior<Leave>) =>
      // @ts-expect-error: understands less
      context.delegate(other, message),
    )
  })
})

describe('the types of TestProbe', () => {
  it('a probe is accepted as a reply ref only if it is declared with the matching message type', () => {
    compiles((kit: ActorTestKit, garage: ActorRef<Public>) => {
      expectTypeOf(kit.createProbe<Reply>().ref).toEqualTypeOf<ActorRef<Reply>>()
      expectTypeOf(kit.spawn(Behaviors.receive<Public>(() => Behaviors.same))).toEqualTypeOf<
        ActorRef<Public>
      >()
      // @ts-expect-error: not typed
      garage.tell({ type: 'Enter', plate: '', replyTo: kit.createProbe().ref })
      // @ts-expect-error: gets something else
      garage.tell({ type: 'Enter', plate: '', replyTo: kit.createProbe<number>().ref })
    })
  })

  it("expectMessageType narrows its result, and expectations reject messages outside the probe's type", () => {
    compiles((probe: TestProbe<Reply>) => {
      expectTypeOf(probe.expectMessageType('Admitted')).resolves.toEqualTypeOf<
        Extract<Reply, { readonly type: 'Admitted' }>
      >()
      // @ts-expect-error: no such reply
      void probe.expectMessageType('Refused')
      // @ts-expect-error: no such reply
      void probe.expectMessage({ type: 'Admitted', space: '1' })
    })
    expectTypeOf<TestProbe<Reply>>().not.toExtend<TestProbe<Reply | Leave>>()
    expectTypeOf<TestProbe<Reply | Leave>>().not.toExtend<TestProbe<Reply>>()
  })
})
