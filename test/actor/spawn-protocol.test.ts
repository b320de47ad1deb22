import {
  type ActorRef,
  ActorSystem,
  type Behavior,
  Behaviors,
  type SpawnCommand,
  SpawnProtocol,
} from '@troupe/actor'
import { ActorTestKit, CapturedLogs, manualPlatform } from '@troupe/testkit'
import { describe, expect, expectTypeOf, it } from 'vitest'

type Greet = { readonly name: string; readonly replyTo: ActorRef<string> }

const greeter = (): Behavior<Greet> =>
  Behaviors.receive(({ name, replyTo }) => {
    replyTo.tell(`Hello ${name}`)
    return Behaviors.same
  })

const patience = { timeoutMs: 1_000 }

describe('SpawnProtocol', () => {
  it('starts a child and replies with its ref', async () => {
    await using kit = ActorTestKit.create()
    const spawner = kit.spawn(SpawnProtocol.create(), 'spawner')
    const started = kit.createProbe<ActorRef<Greet>>()

    spawner.tell(SpawnProtocol.spawn(greeter(), started.ref, { name: 'greeter' }))

    const ref = await started.expectMessage()
    expect(ref.path).toBe('/user/spawner/greeter')
    const greeting = ref.ask<string>((replyTo) => ({ name: 'you', replyTo }), patience)
    expect(await greeting).toBe('Hello you')
  })

  it('can be the guardian, so that code outside the system can spawn actors', async () => {
    const system = ActorSystem.create(SpawnProtocol.create(), 'outside', {
      platform: manualPlatform(),
      logger: new CapturedLogs().logger,
    })

    const ref = await SpawnProtocol.ask(system, greeter(), { name: 'greeter', ...patience })

    expect(ref.path).toBe('/user/greeter')
    expectTypeOf(ref).toEqualTypeOf<ActorRef<Greet>>()
    const greeting = ref.ask<string>((replyTo) => ({ name: 'you', replyTo }), patience)
    expect(await greeting).toBe('Hello you')
    await system.terminate()
  })

  it('generates a name if the request has none', async () => {
    await using kit = ActorTestKit.create()
    const spawner = kit.spawn(SpawnProtocol.create(), 'spawner')

    const refs = [
      await SpawnProtocol.ask(spawner, greeter(), patience),
      await SpawnProtocol.ask(spawner, greeter(), patience),
    ]

    expect(refs.map(({ path }) => path)).toEqual(['/user/spawner/$a', '/user/spawner/$b'])
  })

  it('appends a numeric suffix to a name that is already taken', async () => {
    await using kit = ActorTestKit.create()
    const spawner = kit.spawn(SpawnProtocol.create(), 'spawner')
    const start = () =>
      SpawnProtocol.ask(spawner, Behaviors.ignore, { name: 'greeter', ...patience })

    const refs = [await start(), await start(), await start()]
    await kit.stop(refs[1] as ActorRef<never>)
    const again = await start()

    expect(refs.map(({ path }) => path.split('/').at(-1))).toEqual([
      'greeter',
      'greeter-1',
      'greeter-2',
    ])
    expect(again.path).toBe('/user/spawner/greeter-1')
  })

  it('treats a name as taken while its actor is still stopping', async () => {
    await using kit = ActorTestKit.create()
    const spawner = kit.spawn(SpawnProtocol.create(), 'spawner')
    // Its child works on for a second, and it waits for its children.
    const slow = Behaviors.setup<'Stop'>((context) => {
      const child = context.spawn(
        Behaviors.receive<'Work'>(async () => {
          await new Promise<void>((resolve) => (finish = resolve))
          return Behaviors.same
        }),
      )
      child.tell('Work')
      return Behaviors.receive(() => Behaviors.stopped)
    })
    let finish: () => void = () => {}
    const first = await SpawnProtocol.ask(spawner, slow, { name: 'slow', ...patience })
    await kit.settle()

    first.tell('Stop')
    const second = await SpawnProtocol.ask(spawner, slow, { name: 'slow', ...patience })

    expect(second.path).toBe('/user/spawner/slow-1')
    finish()
  })

  it('keeps working after a child stops or fails', async () => {
    await using kit = ActorTestKit.create()
    const spawner = kit.spawn(SpawnProtocol.create(), 'spawner')
    const failing = Behaviors.setup<never>(() => {
      throw new Error('told to')
    })
    await SpawnProtocol.ask(spawner, failing, patience)
    await SpawnProtocol.ask(spawner, Behaviors.stopped, patience)
    await kit.settle()

    const ref = await SpawnProtocol.ask(spawner, greeter(), patience)

    expect(await ref.ask<string>((replyTo) => ({ name: 'you', replyTo }), patience)).toBe(
      'Hello you',
    )
  })

  it('applies the requested mailbox capacity to the child', async () => {
    await using kit = ActorTestKit.create()
    const spawner = kit.spawn(SpawnProtocol.create(), 'spawner')
    const ref = await SpawnProtocol.ask(spawner, greeter(), {
      options: { mailboxCapacity: 1 },
      ...patience,
    })
    const replies = kit.createProbe<string>()

    for (const name of ['a', 'b']) ref.tell({ name, replyTo: replies.ref })
    await kit.settle()

    expect(kit.deadLetters.map(({ reason }) => reason)).toEqual(['MailboxFull'])
  })

  it('rejects an invalid name in the caller, before the request is sent', async () => {
    await using kit = ActorTestKit.create()
    const spawner = kit.spawn(SpawnProtocol.create())
    const replies = kit.createProbe<ActorRef<never>>()

    expect(() => SpawnProtocol.spawn(Behaviors.ignore, replies.ref, { name: '/' })).toThrow('"/"')
    await expect(
      SpawnProtocol.ask(spawner, Behaviors.ignore, { name: '$x', ...patience }),
    ).rejects.toMatchObject({ code: 'INVALID_NAME' })
  })

  it('turns an invalid Spawn request into a SpawnRefused dead letter, and keeps working', async () => {
    await using kit = ActorTestKit.create()
    const spawner = kit.spawn(SpawnProtocol.create())
    const replies = kit.createProbe<ActorRef<unknown>>()
    const request: SpawnCommand = {
      type: 'Spawn',
      behavior: Behaviors.ignore,
      replyTo: replies.ref,
    }

    spawner.tell({ ...request, name: '/' })
    spawner.tell({ ...request, options: { mailboxCapacity: 0 } })
    spawner.tell({ ...request, behavior: 'none' as unknown as Behavior<never> })
    await kit.settle()

    expect(kit.deadLetters.map(({ reason }) => reason)).toEqual(Array(3).fill('SpawnRefused'))
    const options = { mailboxCapacity: 0 }
    await expect(
      SpawnProtocol.ask(spawner, Behaviors.ignore, { options, ...patience }),
    ).rejects.toMatchObject({ code: 'NOT_DELIVERED' })
    expect(await SpawnProtocol.ask(spawner, Behaviors.ignore, patience)).toBeDefined()
    await replies.expectNoMessage()
  })
})

describe('the types of SpawnProtocol.spawn', () => {
  it('require the reply ref to match the message type of the behavior', () => {
    const misuse = (replies: ActorRef<ActorRef<string>>) => {
      // @ts-expect-error: a greeter understands no strings
      SpawnProtocol.spawn(greeter(), replies)
      return SpawnProtocol.spawn(Behaviors.ignore, replies)
    }

    expectTypeOf(misuse).returns.toEqualTypeOf<SpawnCommand>()
  })
})
