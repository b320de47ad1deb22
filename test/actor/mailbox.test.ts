import { type ActorRef, type Behavior, Behaviors, nodePlatform } from '@troupe/actor'
import { internal, SystemMessage } from '@troupe/actor/spi'
import { ActorTestKit } from '@troupe/testkit'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { describe, expect, it } from 'vitest'

/** Goes to and fro between two actors: the one who has it sends it to the other. */
interface Ball {
  readonly other: ActorRef<Ball>
}

const noting = (heard: unknown[]): Behavior<unknown> =>
  Behaviors.receive((message) => {
    heard.push(message)
    return Behaviors.same
  })

describe('a mailbox', () => {
  it('keeps 100,000 messages in order', async () => {
    await using kit = ActorTestKit.create()
    const heard: unknown[] = []
    const ref = kit.spawn(noting(heard))

    for (let i = 0; i < 100_000; i++) ref.tell(i)
    await kit.settle()

    expect(heard).toHaveLength(100_000)
    expect(heard.every((each, i) => each === i)).toBe(true)
  })

  it('delivers falsy values such as null and 0, but turns undefined into a dead letter', async () => {
    await using kit = ActorTestKit.create()
    const heard: unknown[] = []
    const ref = kit.spawn(noting(heard))

    for (const message of [null, 0, '', false, undefined, Number.NaN, undefined]) ref.tell(message)
    await kit.settle()

    expect(heard).toEqual([null, 0, '', false, Number.NaN])
    expect(kit.deadLetters.map(({ reason }) => reason)).toEqual([
      'UndefinedMessage',
      'UndefinedMessage',
    ])
  })

  it('with a capacity turns new messages into dead letters when it is full', async () => {
    await using kit = ActorTestKit.create()
    const heard: unknown[] = []
    const ref = kit.spawn(noting(heard), 'small', { mailboxCapacity: 3 })

    for (let i = 0; i < 5; i++) ref.tell(i)
    await kit.settle()

    expect(heard).toEqual([0, 1, 2])
    expect(kit.deadLetters.map(({ message, reason }) => [message, reason])).toEqual([
      [3, 'MailboxFull'],
      [4, 'MailboxFull'],
    ])
  })

  it('with a capacity still accepts timer messages and Terminated signals when it is full', async () => {
    await using kit = ActorTestKit.create()
    const heard: string[] = []
    let go: () => void = () => {}
    const gate = new Promise<void>((resolve) => (go = resolve))
    const target = kit.spawn<never>(Behaviors.empty, 'target')
    const ref = kit.spawn(
      Behaviors.setup<string>((context) => {
        context.watch(target)
        context.timers.startSingleTimer('k', 'timer', 10)
        return Behaviors.receive(
          async (message) => {
            if (message === 'hold') await gate
            heard.push(message)
            return Behaviors.same
          },
          (signal) => {
            heard.push(signal.type)
            return Behaviors.same
          },
        )
      }),
      'small',
      { mailboxCapacity: 1 },
    )
    ref.tell('hold')
    await kit.settle()
    ref.tell('a')
    ref.tell('dropped')
    await kit.clock.advance(10)
    await kit.stop(target)

    go()
    await kit.settle()

    expect(heard).toEqual(['hold', 'a', 'timer', 'Terminated'])
    expect(kit.deadLetters.map(({ message }) => message)).toEqual(['dropped'])
  })

  it('with a capacity accepts all unstashed messages, even beyond that capacity', async () => {
    await using kit = ActorTestKit.create()
    const heard: string[] = []
    const ref = kit.spawn(
      Behaviors.setup<string>((context) => {
        const stash = context.stash(10)
        const open = Behaviors.receive<string>((message) => {
          heard.push(message)
          return Behaviors.same
        })
        return Behaviors.receive((message) => {
          if (message === 'open') return stash.unstashAll(open)
          stash.stash(message)
          return Behaviors.same
        })
      }),
      'small',
      { mailboxCapacity: 1 },
    )
    for (const message of ['a', 'b', 'c', 'open']) {
      ref.tell(message)
      await kit.settle()
    }

    expect(heard).toEqual(['a', 'b', 'c'])
  })

  it('delivers unstashed messages before a message that the actor sent to itself in the same turn', async () => {
    await using kit = ActorTestKit.create()
    const heard: string[] = []
    const ref = kit.spawn(
      Behaviors.setup<string>((context) => {
        const stash = context.stash(10)
        const open = Behaviors.receive<string>((message) => {
          heard.push(message)
          return Behaviors.same
        })
        return Behaviors.receive((message) => {
          if (message === 'open') {
            context.self.tell('c')
            return stash.unstashAll(open)
          }
          stash.stash(message)
          return Behaviors.same
        })
      }),
    )
    for (const message of ['a', 'b', 'open']) {
      ref.tell(message)
      await kit.settle()
    }

    expect(heard).toEqual(['a', 'b', 'c'])
  })

  it('releases handled messages for garbage collection', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn<object>(Behaviors.ignore)
    const messages: WeakRef<object>[] = []
    const send = (): void => {
      for (let i = 0; i < 20; i++) {
        const message = {}
        messages.push(new WeakRef(message))
        ref.tell(message)
      }
    }
    send()
    await kit.settle()

    setFlagsFromString('--expose-gc')
    ;(runInNewContext('gc') as () => void)()

    expect(messages.filter((each) => each.deref() !== undefined)).toEqual([])
  })

  it('lets system messages overtake user messages, even in the middle of a turn', async () => {
    await using kit = ActorTestKit.create()
    const heard: number[] = []
    const ref = kit.spawn(
      Behaviors.receive<number>((message, context) => {
        heard.push(message)
        if (message === 2) internal(context.self).tellSystem(new SystemMessage('Stop'))
        return Behaviors.same
      }),
    )

    for (let i = 0; i < 10; i++) ref.tell(i)
    await kit.settle()

    expect(heard).toEqual([0, 1, 2])
    expect(kit.deadLetters.map(({ message }) => message)).toEqual([3, 4, 5, 6, 7, 8, 9])
  })

  it('keeps messages in order across bursts of random size', async () => {
    await using kit = ActorTestKit.create()
    const random = kit.system.platform.random.fork('bursts')
    const heard: unknown[] = []
    const ref = kit.spawn(noting(heard))
    let told = 0

    for (let round = 0; round < 300; round++) {
      const burst = random.below(2 ** (1 + random.below(11)))
      for (let i = 0; i < burst; i++) ref.tell(told++)
      if (random.below(3) > 0) await kit.settle()
    }
    await kit.settle()

    expect(heard).toHaveLength(told)
    expect(heard.every((each, i) => each === i)).toBe(true)
  })

  it.each([1, 2, 7, 8, 9])(
    'with a capacity of %i accepts exactly that many queued messages',
    async (capacity) => {
      await using kit = ActorTestKit.create()
      const heard: unknown[] = []
      const ref = kit.spawn(noting(heard), undefined, { mailboxCapacity: capacity })

      for (let round = 0; round < 3; round++) {
        for (let i = 0; i < capacity + 3; i++) ref.tell(i)
        await kit.settle()
      }

      expect(heard).toHaveLength(3 * capacity)
      expect(kit.system.deadLetters.counts.get('MailboxFull')).toBe(9)
    },
  )

  it('delivers a chain of 50,000 messages that an actor sends to itself, without recursion', async () => {
    await using kit = ActorTestKit.create()
    let depth = 0
    let deepest = 0
    let count = 0
    const ref = kit.spawn(
      Behaviors.receive<number>((message, context) => {
        deepest = Math.max(deepest, ++depth)
        count++
        if (message > 0) context.self.tell(message - 1)
        depth--
        return Behaviors.same
      }),
    )

    ref.tell(50_000)
    await kit.settle()

    expect(count).toBe(50_001)
    expect(deepest).toBe(1)
  })

  it("records its largest size in the system's mailboxHighWater metric", async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(noting([]))

    for (let i = 0; i < 500; i++) ref.tell(i)
    await kit.settle()
    for (let i = 0; i < 10; i++) ref.tell(i)
    await kit.settle()

    expect(kit.system.metrics.mailboxHighWater).toBeGreaterThanOrEqual(499)
    expect(kit.system.metrics.mailboxHighWater).toBeLessThanOrEqual(500)
  })

  it('with a long backlog delays another actor by only one turn, whose length is the `throughput` setting', async () => {
    await using kit = ActorTestKit.create()
    const heard: string[] = []
    const named = (name: string): Behavior<unknown> =>
      Behaviors.receive(() => {
        heard.push(name)
        return Behaviors.same
      })
    const busy = kit.spawn(named('busy'))
    const quick = kit.spawn(named('quick'))

    for (let i = 0; i < 10_000; i++) busy.tell(i)
    quick.tell(1)
    await kit.settle()

    expect(heard.indexOf('quick')).toBe(kit.system.settings.throughput)
    expect(heard).toHaveLength(10_001)
  })
})

describe('two actors that exchange messages continuously', () => {
  it('do not block the Node.js event loop', async () => {
    await using kit = ActorTestKit.create({ platform: nodePlatform() })
    let hops = 0
    let isOver = false
    const player = (): Behavior<Ball> =>
      Behaviors.receive(({ other }, context) => {
        hops++
        if (!isOver) other.tell({ other: context.self })
        return Behaviors.same
      })
    const a = kit.spawn(player())
    const b = kit.spawn(player())
    a.tell({ other: b })

    let passes = 0
    while (passes < 50) {
      await new Promise<void>((resolve) => void setImmediate(resolve))
      passes++
    }
    isOver = true

    expect(passes).toBe(50)
    expect(hops).toBeGreaterThan(1_000)
  })

  it('do not block the Node.js event loop if their handlers are async', async () => {
    await using kit = ActorTestKit.create({ platform: nodePlatform() })
    let hops = 0
    let isOver = false
    const player = (): Behavior<Ball> =>
      Behaviors.receive(async ({ other }, context) => {
        hops++
        await Promise.resolve()
        if (!isOver) other.tell({ other: context.self })
        return Behaviors.same
      })
    const a = kit.spawn(player())
    a.tell({ other: kit.spawn(player()) })

    for (let passes = 0; passes < 20; passes++) {
      await new Promise<void>((resolve) => void setImmediate(resolve))
    }
    isOver = true

    expect(hops).toBeGreaterThan(20)
  })
})
