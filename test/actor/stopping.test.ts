import { type Behavior, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// StopSpec, GracefulStopSpec: in which order an actor ends.

const noting = (
  notes: string[],
  name: string,
  next: () => Behavior<string> | Promise<Behavior<string>> = () => Behaviors.same,
): Behavior<string> =>
  Behaviors.receive<string>(next, (signal) => {
    notes.push(`${name} ${signal.type}`)
    return Behaviors.same
  })

describe('the callback of Behaviors.stoppedWith', () => {
  it('runs after the children have stopped and the behavior has received PostStop', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const ref = kit.spawn(
      Behaviors.setup<string>((context) => {
        context.spawn(noting(notes, 'child'))
        return noting(notes, 'parent', () => Behaviors.stoppedWith(() => notes.push('last words')))
      }),
    )

    ref.tell('stop')
    await kit.settle()

    expect(notes).toEqual(['child PostStop', 'parent PostStop', 'last words'])
  })

  it('runs once, and does not run if the actor is stopped from outside', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const ending = (): Behavior<string> =>
      noting(notes, 'actor', () => Behaviors.stoppedWith(() => notes.push('last words')))
    const [stopped, ended] = [kit.spawn(ending()), kit.spawn(ending())]

    await kit.stop(stopped)
    ended.tell('stop')
    await kit.settle()
    await kit.stop(ended)

    expect(notes).toEqual(['actor PostStop', 'actor PostStop', 'last words'])
  })

  it('runs before watchers receive Terminated', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const ref = kit.spawn(
      Behaviors.receive<string>(() => Behaviors.stoppedWith(() => notes.push('last words'))),
    )
    kit.spawn(
      Behaviors.setup<string>((context) => {
        context.watch(ref)
        return noting(notes, 'watcher')
      }),
    )
    await kit.settle()

    ref.tell('stop')
    await kit.settle()

    expect(notes).toEqual(['last words', 'watcher Terminated'])
  })

  it('also runs if stoppedWith is the initial behavior, or the result of an async handler or a signal handler', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const end = (name: string): Behavior<unknown> =>
      Behaviors.stoppedWith(() => notes.push(name)) as Behavior<unknown>
    const target = kit.spawn<never>(Behaviors.empty)
    kit.spawn(end('began'))
    kit.spawn(Behaviors.receive<string>(() => Promise.resolve(end('promised')))).tell('x')
    kit.spawn(
      Behaviors.setup<string>((context) => {
        context.watch(target)
        return Behaviors.receiveSignal(() => end('signalled'))
      }),
    )
    await kit.settle()
    await kit.stop(target)

    expect(notes).toEqual(['began', 'promised', 'signalled'])
  })

  it('is logged if it throws, and the actor still terminates', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<never>()
    const ref = kit.spawn(
      Behaviors.receive<string>(() =>
        Behaviors.stoppedWith(() => {
          throw new Error('at a loss')
        }),
      ),
    )

    ref.tell('stop')

    await probe.expectTerminated(ref)
    expect(kit.logs.withPhrase('signal handler failed')).toHaveLength(1)
  })
})

describe('an actor that is stopped', () => {
  it('handles no message while it waits for its children, and ignores a second stop', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const family = (depth: number): Behavior<string> =>
      Behaviors.setup((context) => {
        if (depth > 0) context.spawn(family(depth - 1))
        return noting(notes, `depth ${depth}`, () => {
          notes.push(`message at depth ${depth}`)
          return Behaviors.same
        })
      })
    const ref = kit.spawn(family(3))
    await kit.settle()

    const stops = [kit.stop(ref), kit.stop(ref)]
    ref.tell('late')
    await Promise.all(stops)

    expect(notes).toEqual([0, 1, 2, 3].map((depth) => `depth ${depth} PostStop`))
    expect(kit.deadLetters.map(({ message }) => message)).toEqual(['late'])
  })

  it('is not restarted by its supervisor if its PostStop handler throws, and the error is logged', async () => {
    await using kit = ActorTestKit.create()
    let starts = 0
    const probe = kit.createProbe<never>()
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<string>(() => {
          starts++
          return Behaviors.receiveSignal(() => {
            throw new Error('no good end')
          })
        }),
      ).onFailure(SupervisorStrategy.restart()),
    )
    await kit.settle()

    await kit.stop(ref)

    await probe.expectTerminated(ref)
    expect(starts).toBe(1)
    expect(kit.logs.withPhrase('signal handler failed')).toHaveLength(1)
  })

  it('can send messages to other actors in PostStop, but a message to itself becomes a dead letter', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const ref = kit.spawn(
      Behaviors.receiveSignal<string>((_, context) => {
        probe.ref.tell('goodbye')
        context.self.tell('to myself')
        return Behaviors.same
      }),
    )
    await kit.settle()

    await kit.stop(ref)

    await probe.expectMessage('goodbye')
    expect(kit.deadLetters.map(({ message, reason }) => [message, reason])).toEqual([
      ['to myself', 'ActorStopped'],
    ])
  })

  it('has released its name by the time its watching parent is notified', async () => {
    await using kit = ActorTestKit.create()
    const names: string[] = []
    kit.spawn(
      Behaviors.setup<'next'>((context) => {
        const begin = (): void => {
          const child = context.spawn<never>(Behaviors.empty, 'child')
          names.push(child.path)
          context.watchWith(child, 'next')
          context.stop(child)
        }
        begin()
        return Behaviors.receive(() => {
          // The name is free as soon as the end is heard of.
          if (names.length < 100) begin()
          return Behaviors.same
        })
      }),
    )

    await kit.settle()

    expect(names).toHaveLength(100)
    expect(kit.system.metrics.failures).toBe(0)
  })
})
