import { type ActorRef, Behaviors } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'
import { mortal, watching, type Work } from './watcher.ts'

describe('a watching actor', () => {
  it('receives Terminated once, even if it watches the same actor twice', async () => {
    await using f = watching()
    f.ref.tell((context) => {
      context.watch(f.target)
      context.watch(f.target)
    })
    await f.kit.settle()

    f.target.tell('stop')

    await f.probe.expectMessage('Terminated /user/target')
    await f.probe.expectNoMessage()
  })

  it('receives Terminated at once for an actor that has already stopped', async () => {
    await using f = watching()
    f.target.tell('stop')
    await f.kit.settle()

    f.ref.tell((context) => context.watch(f.target))

    await f.probe.expectMessage('Terminated /user/target')
  })

  it('receives Terminated again when it watches a stopped actor again', async () => {
    await using f = watching()
    f.target.tell('stop')
    const watch: Work = (context) => context.watch(f.target)

    f.ref.tell(watch)
    await f.probe.expectMessage('Terminated /user/target')
    f.ref.tell(watch)
    await f.probe.expectMessage('Terminated /user/target')
  })

  it('receives Terminated after all messages that the watched actor sent before stopping', async () => {
    await using f = watching()
    const talker = f.kit.spawn(
      Behaviors.receive<'stop'>(() => {
        for (let i = 0; i < 100; i++) f.ref.tell(`message ${i}`)
        return Behaviors.stopped
      }),
      'talker',
    )
    f.ref.tell((context) => context.watch(talker))
    await f.kit.settle()

    talker.tell('stop')

    const heard = await f.probe.receiveMessages(101)
    expect(heard.at(-1)).toBe('Terminated /user/talker')
    expect(heard.slice(0, -1)).toEqual(Array.from({ length: 100 }, (_, i) => `message ${i}`))
  })

  it('receives no Terminated if it calls unwatch while the watched actor is stopping', async () => {
    await using f = watching()
    f.ref.tell((context) => context.watch(f.target))
    await f.kit.settle()

    f.target.tell('stop')
    f.ref.tell((context) => {
      // Whichever of the two comes first: the notice is on its way or waiting behind this message.
      context.unwatch(f.target)
    })

    await f.probe.expectNoMessage()
  })

  it('receives no Terminated after unwatch, even if the signal was already in its mailbox', async () => {
    await using f = watching()
    let go: () => void = () => {}
    const gate = new Promise<void>((resolve) => (go = resolve))
    const slow = f.kit.spawn(
      Behaviors.receive<'hold' | 'unwatch'>(
        async (message, context) => {
          if (message === 'hold') {
            context.watch(f.target)
            await gate
          } else context.unwatch(f.target)
          return Behaviors.same
        },
        (signal) => {
          f.probe.ref.tell(signal.type)
          return Behaviors.same
        },
      ),
    )
    slow.tell('hold')
    slow.tell('unwatch')
    await f.kit.settle()
    f.target.tell('stop')
    await f.kit.settle()

    go()

    await f.probe.expectNoMessage()
  })

  it('receives the message passed to watchWith instead of Terminated', async () => {
    await using f = watching()
    f.ref.tell((context) => context.watchWith(f.target, 'my target is gone'))
    await f.kit.settle()

    f.target.tell('stop')

    await f.probe.expectMessage('my target is gone')
    await f.probe.expectNoMessage()
  })

  it('must call unwatch before it switches from watch to watchWith for the same actor', async () => {
    await using f = watching()
    const codes: unknown[] = []
    f.ref.tell((context) => {
      context.watch(f.target)
      try {
        context.watchWith(f.target, 'x')
      } catch (error) {
        codes.push((error as { code: unknown }).code)
      }
      context.unwatch(f.target)
      context.watchWith(f.target, 'y')
    })
    await f.kit.settle()

    f.target.tell('stop')

    await f.probe.expectMessage('y')
    expect(codes).toEqual(['WATCHED_OTHERWISE'])
  })

  it('can watch itself and still stop normally', async () => {
    await using f = watching()
    const other = f.kit.createProbe<never>()
    f.ref.tell((context) => context.watch(context.self))

    await f.kit.stop(f.ref)

    await other.expectTerminated(f.ref)
  })

  it('fails with DEATH_PACT if it does not handle Terminated', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<never>()
    const target = kit.spawn(mortal, 'target')
    const ref = kit.spawn(
      Behaviors.setup<never>((context) => {
        context.watch(target)
        return Behaviors.empty
      }),
    )
    await kit.settle()

    target.tell('stop')

    await probe.expectTerminated(ref)
    expect(kit.logs.withPhrase('actor failed')[0]?.fields['err']).toMatchObject({
      code: 'DEATH_PACT',
      message: expect.stringMatching(/watches \/user\/target, which has stopped.*use watchWith/),
    })
  })

  it('can watch a message adapter, which terminates with the actor that owns it', async () => {
    await using f = watching()
    const adapters: ActorRef<number>[] = []
    const owner = f.kit.spawn(
      Behaviors.setup<string>((context) => {
        adapters.push(context.messageAdapter<number>(String))
        return Behaviors.empty
      }),
    )
    await f.kit.settle()
    const adapter = adapters[0] as ActorRef<number>
    f.ref.tell((context) => context.watch(adapter))
    await f.kit.settle()

    await f.kit.stop(owner)

    await f.probe.expectMessage(`Terminated ${adapter.path}`)
    adapter.tell(1)
    expect(f.kit.deadLetters.map(({ message, reason }) => [message, reason])).toEqual([
      [1, 'ActorStopped'],
    ])
  })

  it('is not notified, and causes no dead letter, if it stops before the watched actor', async () => {
    await using f = watching()
    f.ref.tell((context) => context.watch(f.target))
    await f.kit.settle()
    await f.kit.stop(f.ref)

    f.target.tell('stop')
    await f.kit.settle()

    expect(f.kit.deadLetters).toEqual([])
    await f.probe.expectNoMessage()
  })
})
