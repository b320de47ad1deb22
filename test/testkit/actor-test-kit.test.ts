import { type ActorRef, Behaviors, nodePlatform } from '@troupe/actor'
import { ActorTestKit, ManualClock, MemoryDisk } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

type Ask = { readonly type: 'Ask'; readonly replyTo: ActorRef<Answer> }
type Answer = { readonly type: 'Answer'; readonly value: number } | { readonly type: 'Refused' }

const answering = Behaviors.receive<Ask>((message) => {
  message.replyTo.tell({ type: 'Answer', value: 42 })
  return Behaviors.same
})

describe('ActorTestKit', () => {
  it('runs real actors and hands their messages to a probe', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<Answer>()

    kit.spawn(answering, 'oracle').tell({ type: 'Ask', replyTo: probe.ref })

    await probe.expectMessage({ type: 'Answer', value: 42 })
    await probe.expectNoMessage()
  })

  it('passes spawn options to the actor, and rejects a duplicate name with NAME_TAKEN', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn<string>(Behaviors.ignore, 'small', { mailboxCapacity: 1 })
    ref.tell('a')
    ref.tell('b')

    expect(kit.deadLetters.map(({ reason }) => reason)).toEqual(['MailboxFull'])
    expect(() => kit.spawn(Behaviors.empty, 'small')).toThrow(
      expect.objectContaining({ code: 'NAME_TAKEN' }),
    )
  })

  it('fires actor timers and moves the wall clock only when the test advances its clock', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    kit.spawn(
      Behaviors.setup<string>((context) => {
        context.timers.startSingleTimer('k', 'ring', 60_000)
        return Behaviors.receive((message) => {
          probe.ref.tell(message)
          return Behaviors.same
        })
      }),
    )
    await probe.expectNoMessage()

    await kit.clock.advance('1m')

    await probe.expectMessage('ring')
    expect(kit.clock.wallMs()).toBe(Date.UTC(2026, 0, 1, 0, 1))
  })

  it('can share a clock and a disk with other kits', async () => {
    const clock = new ManualClock()
    const disk = new MemoryDisk()
    await using first = ActorTestKit.create({ clock, disk })
    await using second = ActorTestKit.create({ clock, disk })

    await first.system.platform.disk.replace('f', Uint8Array.of(1))
    await first.clock.advance(10)

    expect(second.clock.monotonicMs()).toBe(10)
    expect(await second.system.platform.disk.read('f')).toEqual(Uint8Array.of(1))
  })

  it('produces the same random numbers for the same seed', async () => {
    const draws: number[] = []
    for (const seed of [1, 1, 2]) {
      await using kit = ActorTestKit.create({ seed })
      draws.push(kit.system.platform.random.next())
    }

    expect(draws[0]).toBe(draws[1])
    expect(draws[0]).not.toBe(draws[2])
  })

  it('throws NOT_OF_THIS_KIT when its `clock` property is read if it was created with a custom platform', async () => {
    await using kit = ActorTestKit.create({ platform: nodePlatform() })

    expect(() => kit.clock).toThrow(expect.objectContaining({ code: 'NOT_OF_THIS_KIT' }))
  })

  it('stop() stops a child actor, and rejects an actor that belongs to another kit', async () => {
    await using kit = ActorTestKit.create()
    await using other = ActorTestKit.create()
    const notes: string[] = []
    const children: ActorRef<never>[] = []
    kit.spawn(
      Behaviors.setup<never>((context) => {
        children.push(
          context.spawn(
            Behaviors.receiveSignal((signal) => {
              notes.push(signal.type)
              return Behaviors.same
            }),
          ),
        )
        return Behaviors.empty
      }),
    )
    await kit.settle()

    await kit.stop(children[0] as ActorRef<never>)

    expect(notes).toEqual(['PostStop'])
    await expect(kit.stop(other.spawn<never>(Behaviors.empty))).rejects.toMatchObject({
      code: 'NOT_OF_THIS_KIT',
    })
  })

  it('captures log records from trace to error level, with the fields of child loggers', async () => {
    await using kit = ActorTestKit.create()
    const child = kit.logs.logger.child({ node: 'a' })

    child.trace({ n: 1 }, 'first')
    child.child({ actor: '/user/x' }).error({ n: 2 }, 'second')

    expect(kit.logs.records).toEqual([
      { level: 'trace', phrase: 'first', fields: { node: 'a', n: 1 } },
      { level: 'error', phrase: 'second', fields: { node: 'a', actor: '/user/x', n: 2 } },
    ])
    expect(kit.logs.withPhrase('second')).toHaveLength(1)
    kit.logs.clear()
    expect(kit.logs.records).toEqual([])
  })

  it('provides probes for dead letters, dropped messages and unhandled messages', async () => {
    await using kit = ActorTestKit.create()
    const deadLetters = kit.createDeadLetterProbe()
    const full = kit.createDeadLetterProbe('MailboxFull')
    const dropped = kit.createDroppedProbe()
    const unhandled = kit.createUnhandledProbe()
    const small = kit.spawn<string>(Behaviors.empty, 'small', { mailboxCapacity: 1 })
    const gone = kit.spawn<string>(Behaviors.stopped, 'gone')
    await kit.settle()

    small.tell('understood by nobody')
    small.tell('too many')
    gone.tell('too late')

    await unhandled.expectMessage({
      type: 'UnhandledMessage',
      message: 'understood by nobody',
      recipient: small,
    })
    const tooMany = {
      type: 'DeadLetter',
      message: 'too many',
      recipient: small,
      reason: 'MailboxFull',
    } as const
    const tooLate = { ...tooMany, message: 'too late', recipient: gone, reason: 'ActorStopped' }
    await deadLetters.expectMessage(tooMany)
    await deadLetters.expectMessage(tooLate)
    await full.expectMessage(tooMany)
    await dropped.expectMessage(tooMany)
    await kit.clock.expectNoMessageFor(0, deadLetters, full, dropped, unhandled)
  })

  it('rejects shutdown() with SHUTDOWN_TIMED_OUT if its system does not terminate in time', async () => {
    const kit = ActorTestKit.create({
      settings: { shutdownPhaseTimeoutMs: 1e12 },
      shutdownMs: 10,
    })
    kit.system.coordinatedShutdown.addTask('service-stop', 'hangs', () => new Promise(() => {}))

    await expect(kit.shutdown()).rejects.toMatchObject({ code: 'SHUTDOWN_TIMED_OUT' })
  })
})
