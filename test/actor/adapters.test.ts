import { type ActorRef, type Behavior, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

type Message = { readonly type: 'Text'; readonly text: string } | { readonly type: 'Start' }
const text = (value: string): Message => ({ type: 'Text', text: value })

/** Hands what `prepare` makes of the context to the test, and reports texts. */
const reporting = (
  report: ActorRef<string>,
  prepare: (context: import('@troupe/actor').ActorContext<Message>) => void,
): Behavior<Message> =>
  Behaviors.setup((context) => {
    prepare(context)
    return Behaviors.receive(
      (message) => {
        if (message.type === 'Text') report.tell(message.text)
        return Behaviors.same
      },
      (signal) => {
        if (signal.type !== 'MessageAdaptionFailure') return Behaviors.unhandled
        report.tell(`cannot adapt: ${String(signal.cause)}`)
        return Behaviors.same
      },
    )
  })

describe('a message adapter', () => {
  it('converts messages, and delivers them in order with the messages sent directly to the actor', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    let adapter: ActorRef<number> | undefined
    const ref = kit.spawn(
      reporting(probe.ref, (context) => {
        adapter = context.messageAdapter<number>((value) => text(`number ${value}`))
      }),
    )
    await kit.settle()

    ref.tell(text('first'))
    adapter?.tell(2)
    ref.tell(text('third'))

    expect(await probe.receiveMessages(3)).toEqual(['first', 'number 2', 'third'])
  })

  it('sends a MessageAdaptionFailure signal if its function throws, and the actor can continue', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    let adapter: ActorRef<number> | undefined
    const ref = kit.spawn(
      reporting(probe.ref, (context) => {
        adapter = context.messageAdapter<number>(() => {
          throw new Error('no number')
        })
      }),
    )
    await kit.settle()

    adapter?.tell(1)
    ref.tell(text('still here'))

    expect(await probe.receiveMessages(2)).toEqual(['cannot adapt: Error: no number', 'still here'])
  })

  it('turns a message into a dead letter if its function returns undefined', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    let adapter: ActorRef<number> | undefined
    kit.spawn(
      reporting(probe.ref, (context) => {
        adapter = context.messageAdapter<number>(() => undefined as unknown as Message)
      }),
    )
    await kit.settle()

    adapter?.tell(5)
    await kit.settle()

    expect(kit.deadLetters.map(({ message, reason }) => [message, reason])).toEqual([
      [5, 'AdaptedToNothing'],
    ])
  })
})

describe('pipeToSelf', () => {
  it('delivers the value or the error of a promise as a message', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()

    kit.spawn(
      reporting(probe.ref, (context) => {
        context.pipeToSelf(
          Promise.resolve(7),
          (value) => text(`value ${value}`),
          () => text('no'),
        )
        context.pipeToSelf(
          Promise.reject(new Error('lost')),
          () => text('no'),
          (error) => text(String(error)),
        )
      }),
    )

    expect(await probe.receiveMessages(2)).toEqual(['value 7', 'Error: lost'])
  })

  it('turns the value of a promise into a dead letter if the actor has already stopped', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    let resolve: (value: number) => void = () => {}
    const ref = kit.spawn(
      reporting(probe.ref, (context) =>
        context.pipeToSelf(
          new Promise<number>((done) => (resolve = done)),
          () => text('value'),
          () => text('error'),
        ),
      ),
    )
    await kit.stop(ref)

    resolve(7)
    await kit.settle()

    expect(kit.deadLetters.map(({ message, reason }) => [message, reason])).toEqual([
      [7, 'ActorStopped'],
    ])
  })

  it('delivers its message after the messages that are already in the mailbox', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const ref = kit.spawn(
      reporting(probe.ref, (context) =>
        context.pipeToSelf(
          Promise.resolve(),
          () => text('piped'),
          () => text('error'),
        ),
      ),
    )

    ref.tell(text('told'))

    expect(await probe.receiveMessages(2)).toEqual(['told', 'piped'])
  })
})

// MessageAdapterSpec, AdaptationFailureSpec, ActorContextPipeToSelfSpec.
describe('message adaptation', () => {
  it('uses the function of the adapter that received the message when an actor has several adapters', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const adapters: ActorRef<number>[] = []
    kit.spawn(
      reporting(probe.ref, (context) => {
        for (const name of ['a', 'b', 'c']) {
          adapters.push(context.messageAdapter<number>((value) => text(`${name} ${value}`)))
        }
      }),
    )
    await kit.settle()

    for (const index of [2, 0, 1, 0]) adapters[index]?.tell(index)

    expect(await probe.receiveMessages(4)).toEqual(['c 2', 'a 0', 'b 1', 'a 0'])
    expect(new Set(adapters.map(({ path }) => path)).size).toBe(3)
  })

  it("runs inside the actor's turn, so that the adapter function can use the actor context", async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    let adapter: ActorRef<string> | undefined
    kit.spawn(
      reporting(probe.ref, (context) => {
        adapter = context.messageAdapter<string>((name) =>
          text(context.spawn(Behaviors.empty, name).path),
        )
        context.pipeToSelf(
          Promise.resolve('piped'),
          (name) => text(context.spawn(Behaviors.empty, name).path),
          () => text('lost'),
        )
      }),
      'me',
    )
    await kit.settle()

    adapter?.tell('adapted')

    expect(await probe.receiveMessages(2)).toEqual(['/user/me/piped', '/user/me/adapted'])
  })

  it("supports an ask that is sent to the adapter's ref", async () => {
    await using kit = ActorTestKit.create()
    type Question = { readonly type: 'Question'; readonly replyTo: ActorRef<string> }
    let adapter: ActorRef<ActorRef<string>> | undefined
    kit.spawn(
      Behaviors.setup<Question>((context) => {
        adapter = context.messageAdapter<ActorRef<string>>((replyTo) => ({
          type: 'Question',
          replyTo,
        }))
        return Behaviors.receive(({ replyTo }) => {
          replyTo.tell('answer')
          return Behaviors.same
        })
      }),
    )
    await kit.settle()

    expect(await adapter?.ask<string>((replyTo) => replyTo, { timeoutMs: 100 })).toBe('answer')
  })

  it('delivers null as a message when the adapter function returns null', async () => {
    await using kit = ActorTestKit.create()
    const heard: unknown[] = []
    let adapter: ActorRef<number> | undefined
    kit.spawn(
      Behaviors.setup<null>((context) => {
        adapter = context.messageAdapter<number>(() => null)
        return Behaviors.receive((message) => {
          heard.push(message)
          return Behaviors.same
        })
      }),
    )
    await kit.settle()

    adapter?.tell(1)
    await kit.settle()

    expect(heard).toEqual([null])
  })

  it('counts adapted messages against the capacity of a bounded mailbox', async () => {
    await using kit = ActorTestKit.create()
    let adapter: ActorRef<number> | undefined
    kit.spawn(
      Behaviors.setup<Message>((context) => {
        adapter = context.messageAdapter<number>((value) => text(`${value}`))
        return Behaviors.ignore
      }),
      'small',
      { mailboxCapacity: 3 },
    )
    await kit.settle()

    for (let i = 0; i < 5; i++) adapter?.tell(i)
    await kit.settle()

    expect(kit.deadLetters.map(({ message, reason }) => [message, reason])).toEqual([
      [3, 'MailboxFull'],
      [4, 'MailboxFull'],
    ])
  })
})

describe('failures of message adaptation', () => {
  const failing = (
    next: () => Behavior<Message>,
    adapters: ActorRef<number>[],
    heard: string[],
  ): Behavior<Message> =>
    Behaviors.setup((context) => {
      adapters.push(
        context.messageAdapter<number>(() => {
          throw new RangeError('no number')
        }),
      )
      return Behaviors.receive<Message>(
        () => {
          heard.push('first')
          return Behaviors.same
        },
        (signal) => {
          heard.push(signal.type)
          return signal.type === 'MessageAdaptionFailure' ? next() : Behaviors.same
        },
      )
    })

  it('a MessageAdaptionFailure handler can change the behavior or stop the actor without counting as a failure', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<never>()
    const [changing, ending]: [ActorRef<number>[], ActorRef<number>[]] = [[], []]
    const heard: string[] = []
    const second = Behaviors.receive<Message>(() => {
      heard.push('second')
      return Behaviors.same
    })
    const changed = kit.spawn(failing(() => second, changing, heard))
    const ended = kit.spawn(failing(() => Behaviors.stopped, ending, []))
    await kit.settle()

    changing[0]?.tell(1)
    changed.tell(text('x'))
    ending[0]?.tell(1)

    await probe.expectTerminated(ended)
    expect(heard).toEqual(['MessageAdaptionFailure', 'second'])
    expect(kit.system.metrics.failures).toBe(0)
  })

  it("an unhandled MessageAdaptionFailure fails the actor with the adapter's error, and the strategy for that error class applies", async () => {
    await using kit = ActorTestKit.create()
    const adapters: ActorRef<number>[] = []
    const heard: string[] = []
    const ref = kit.spawn(
      Behaviors.supervise(failing(() => Behaviors.unhandled, adapters, heard)).onFailure(
        SupervisorStrategy.resume,
        RangeError,
      ),
    )
    await kit.settle()

    adapters[0]?.tell(1)
    ref.tell(text('x'))
    await kit.settle()

    expect(heard).toEqual(['MessageAdaptionFailure', 'first'])
    expect(kit.logs.withPhrase('actor failed')[0]?.fields).toMatchObject({
      err: expect.any(RangeError),
      decision: 'Resume',
    })
  })

  it('a pipeToSelf mapping function that throws causes a MessageAdaptionFailure signal', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    kit.spawn(
      reporting(probe.ref, (context) => {
        const fail = (): never => {
          throw new Error('no outcome')
        }
        context.pipeToSelf(Promise.resolve(1), fail, () => text('lost'))
        context.pipeToSelf(Promise.reject(new Error('lost')), () => text('found'), fail)
      }),
    )

    expect(await probe.receiveMessages(2)).toEqual([
      'cannot adapt: Error: no outcome',
      'cannot adapt: Error: no outcome',
    ])
  })

  it('the value of a promise becomes a dead letter if its pipeToSelf mapping function returns undefined', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    kit.spawn(
      reporting(probe.ref, (context) =>
        context.pipeToSelf(
          Promise.resolve(7),
          () => undefined as unknown as Message,
          () => text('lost'),
        ),
      ),
    )
    await kit.settle()

    expect(kit.deadLetters.map(({ message, reason }) => [message, reason])).toEqual([
      [7, 'AdaptedToNothing'],
    ])
  })

  it('the error of a piped promise becomes a dead letter if the promise rejects after the actor has stopped', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const lost = new Error('lost')
    let reject: (error: Error) => void = () => {}
    const ref = kit.spawn(
      reporting(probe.ref, (context) =>
        context.pipeToSelf(
          new Promise<number>((_, fail) => (reject = fail)),
          () => text('value'),
          () => text('error'),
        ),
      ),
    )
    await kit.settle()
    await kit.stop(ref)

    reject(lost)
    await kit.settle()

    expect(kit.deadLetters.map(({ message, reason }) => [message, reason])).toEqual([
      [lost, 'ActorStopped'],
    ])
  })
})
