import {
  type ActorContext,
  type ActorRef,
  type Behavior,
  Behaviors,
  type StashBuffer,
} from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, expectTypeOf, it } from 'vitest'

/** Puts aside what begins with `-`; everything else goes to `handle`, with the stash and `report`. */
async function stashing(
  handle: (
    message: string,
    stash: StashBuffer<string>,
    context: ActorContext<string>,
  ) => Behavior<string> | Promise<Behavior<string>>,
  capacity = 10,
) {
  const kit = ActorTestKit.create()
  const heard: string[] = []
  let stash: StashBuffer<string> | undefined
  const ref: ActorRef<string> = kit.spawn(
    Behaviors.setup<string>((context) => {
      const own = context.stash(capacity)
      stash = own
      return Behaviors.receive((message) => {
        if (!message.startsWith('-')) heard.push(message)
        else own.stash(message.slice(1))
        return message.startsWith('-') ? Behaviors.same : handle(message, own, context)
      })
    }),
    'stashing',
  )
  const tell = async (...messages: string[]): Promise<void> => {
    for (const message of messages) ref.tell(message)
    await kit.settle()
  }
  await kit.settle()
  if (stash === undefined) throw new Error('not started')
  return { kit, heard, ref, stash, tell, [Symbol.asyncDispose]: () => kit.shutdown() }
}

describe('unstashing', () => {
  it('delivers the requested number of oldest messages ahead of the mailbox, and leaves the rest stashed', async () => {
    await using f = await stashing((message, stash) =>
      message === 'two' ? stash.unstash(2, Behaviors.same) : Behaviors.same,
    )

    await f.tell('-a', '-b', '-c', 'two', 'later')
    expect(f.heard).toEqual(['two', 'a', 'b', 'later'])
    expect(f.stash.size).toBe(1)
    await f.tell('two')

    expect(f.heard.slice(4)).toEqual(['two', 'c'])
    expect(f.stash.isEmpty).toBe(true)
  })

  it('shows and keeps only the remaining messages after each of many partial calls', async () => {
    await using f = await stashing((message, stash) => {
      if (message === 'all') return stash.unstashAll(Behaviors.same)
      return message === 'one' ? stash.unstash(1, Behaviors.same) : Behaviors.same
    }, 8)
    const names = Array.from({ length: 28 }, (_, i) => `m${i}`)
    await f.tell(...names.slice(0, 7).map((name) => `-${name}`))

    for (let i = 0; i < 21; i++) {
      await f.tell(`-${names[i + 7]}`)
      expect(f.stash.isFull).toBe(true)
      await f.tell('one')
      const left: string[] = []
      f.stash.forEach((name) => left.push(name))
      expect([f.stash.size, f.stash.head(), left]).toEqual([
        7,
        `m${i + 1}`,
        names.slice(i + 1, i + 8),
      ])
    }
    await f.tell('all')

    expect(f.heard.filter((name) => name.startsWith('m'))).toEqual(names)
  })

  it('delivers nothing for a count of 0, and all messages for a count above the stash size', async () => {
    await using f = await stashing((message, stash) => {
      if (message === 'none') return stash.unstash(0, Behaviors.same)
      return message === 'many' ? stash.unstash(100, Behaviors.same) : Behaviors.same
    })

    await f.tell('-a', '-b', 'none')
    expect(f.stash.size).toBe(2)
    await f.tell('many', 'many')

    expect(f.heard).toEqual(['none', 'many', 'a', 'b', 'many'])
  })

  it('delivers the first message to the behavior passed to unstashAll, and each later message to the behavior returned before it', async () => {
    await using f = await stashing((message, stash) => {
      const report = (name: string, next: Behavior<string>): Behavior<string> =>
        Behaviors.receive((each) => {
          f.heard.push(`${name} ${each}`)
          return next
        })
      if (message !== 'open') return Behaviors.same
      return stash.unstashAll(report('first', report('second', report('third', Behaviors.same))))
    })

    await f.tell('-a', '-b', '-c', 'open')

    expect(f.heard).toEqual(['open', 'first a', 'second b', 'third c'])
  })

  it('runs the setup of the behavior passed to unstashAll before it delivers the first message', async () => {
    await using f = await stashing((_, stash) =>
      stash.unstashAll(
        Behaviors.setup((context) => {
          f.heard.push(`set up at ${context.self.path}`)
          return Behaviors.receive((message) => {
            f.heard.push(message)
            return Behaviors.same
          })
        }),
      ),
    )

    await f.tell('-a', 'open')

    expect(f.heard).toEqual(['open', 'set up at /user/stashing', 'a'])
  })

  it('applies the mapping function to each message, and removes no message from the stash if that function throws', async () => {
    await using f = await stashing((message, stash) => {
      if (message !== 'open' && message !== 'break') return Behaviors.same
      return stash.unstash(2, Behaviors.same, (each) => {
        if (message === 'break' && each === 'd') throw new Error('cannot map')
        return `${each}!`
      })
    })
    f.kit.spawn(Behaviors.empty)

    await f.tell('-a', '-b', '-c', 'open')

    expect(f.heard).toEqual(['open', 'a!', 'b!'])
    await f.tell('-d', 'break')
    // Its actor has failed, and nothing that was stashed is lost without a word.
    expect(f.kit.deadLetters.map(({ message }) => message)).toEqual(['c', 'd'])
  })

  it('throws a RangeError for a count that is not a whole number', async () => {
    await using f = await stashing((_, stash) => stash.unstash(1.5, Behaviors.same))

    await f.tell('-a', 'open')

    expect(f.kit.logs.withPhrase('actor failed')[0]?.fields['err']).toMatchObject({
      name: 'RangeError',
      message: 'unstash takes a whole number of messages >= 0, got 1.5',
    })
    expect(f.kit.deadLetters.map(({ message }) => message)).toEqual(['a'])
  })

  it('does not deliver messages that are stashed while the unstashed messages are being handled', async () => {
    await using f = await stashing((message, stash) => {
      if (message === 'open') return stash.unstashAll(Behaviors.same)
      stash.stash(`${message}'`)
      return Behaviors.same
    })

    await f.tell('-a', '-b', 'open')
    expect(f.heard).toEqual(['open', 'a', 'b'])
    await f.tell('open')

    expect(f.heard).toEqual(['open', 'a', 'b', 'open', "a'", "b'"])
  })
})

describe('inspection of a stash', () => {
  it('head, forEach, contains, exists and forall reflect the stashed messages without removing them', async () => {
    await using f = await stashing(() => Behaviors.same)
    expect(f.stash.head()).toBeUndefined()
    expect(f.stash.forall(() => false)).toBe(true)
    expect(f.stash.exists(() => true)).toBe(false)

    await f.tell('-a', '-b', '-c')

    const seen: string[] = []
    f.stash.forEach((message) => seen.push(message))
    expect(seen).toEqual(['a', 'b', 'c'])
    expect(f.stash.head()).toBe('a')
    expect([f.stash.contains('b'), f.stash.contains('x')]).toEqual([true, false])
    expect(f.stash.exists((message) => message === 'c')).toBe(true)
    expect(f.stash.forall((message) => message < 'c')).toBe(false)
    expect(f.stash.forall((message) => message < 'd')).toBe(true)
    expect(f.stash.size).toBe(3)
  })

  it('contains compares messages by identity, not by value', async () => {
    await using kit = ActorTestKit.create()
    const seen: boolean[] = []
    kit.spawn(
      Behaviors.setup<object>((context) => {
        const message = { type: 'Order' }
        const stash = context.stash(1)
        stash.stash(message)
        seen.push(stash.contains(message), stash.contains({ type: 'Order' }))
        return Behaviors.empty
      }),
    )
    await kit.settle()

    expect(seen).toEqual([true, false])
  })

  it('forEach does not visit messages that its callback stashes', async () => {
    await using f = await stashing((_, stash) => {
      const seen: string[] = []
      stash.forEach((message) => {
        seen.push(message)
        stash.stash(`${message}${message}`)
      })
      f.heard.push(...seen)
      return Behaviors.same
    })

    await f.tell('-a', '-b', 'look')

    expect(f.heard).toEqual(['look', 'a', 'b'])
    expect(f.stash.size).toBe(4)
  })

  it('callbacks and results are typed by the message type of the stash', () => {
    type Order = { readonly type: 'Order'; readonly count: number }
    expectTypeOf<StashBuffer<Order>['stash']>().parameter(0).toEqualTypeOf<Order>()
    const typed = (stash: StashBuffer<Order>): void => {
      expectTypeOf(stash.head()).toEqualTypeOf<Order | undefined>()
      stash.forEach((message) => expectTypeOf(message).toEqualTypeOf<Order>())
      // @ts-expect-error not what it holds
      stash.exists((message: string) => message === '')
      const wrapped = stash.unstash(1, Behaviors.same, (message) => {
        expectTypeOf(message).toEqualTypeOf<Order>()
        return { ...message, count: message.count + 1 }
      })
      expectTypeOf(wrapped).toExtend<Behavior<Order>>()
      // @ts-expect-error an order needs a count
      stash.unstash(1, Behaviors.same, () => ({ type: 'Order' }))
    }
    expect(typed).toBeTypeOf('function')
    // One that takes more stands in for one that takes less, as refs do.
    expectTypeOf<StashBuffer<Order | string>>().toExtend<StashBuffer<Order>>()
    expectTypeOf<StashBuffer<Order>>().not.toExtend<StashBuffer<Order | string>>()
  })
})

describe('stashed messages', () => {
  it('cannot be undefined', async () => {
    await using kit = ActorTestKit.create()
    kit.spawn(
      Behaviors.setup<unknown>((context) => {
        context.stash(1).stash(undefined)
        return Behaviors.empty
      }),
    )
    await kit.settle()

    expect(kit.logs.withPhrase('actor failed')[0]?.fields['err']).toMatchObject({
      message: 'undefined is not a message and cannot be stashed',
    })
  })

  it('can be falsy values such as null, 0 and false', async () => {
    await using kit = ActorTestKit.create()
    const heard: unknown[] = []
    const falsy = [null, 0, '', false]
    const ref = kit.spawn(
      Behaviors.setup<unknown>((context) => {
        const stash = context.stash(9)
        return Behaviors.receive((message) => {
          if (message !== 'open') stash.stash(message)
          const open = Behaviors.receive<unknown>((each) => {
            heard.push(each)
            return Behaviors.same
          })
          return message === 'open' ? stash.unstashAll(open) : Behaviors.same
        })
      }),
    )
    for (const message of [...falsy, 'open']) ref.tell(message)
    await kit.settle()

    expect(heard).toEqual(falsy)
  })

  it("become dead letters in order, before the mailbox's messages do, if the actor stops partway through unstashing", async () => {
    await using f = await stashing((message, stash) => {
      if (message === 'open') return stash.unstashAll(Behaviors.same)
      return message === 'stop' ? Behaviors.stopped : Behaviors.same
    })

    await f.tell('-a', '-stop', '-b', '-c', 'open', 'later')

    expect(f.heard).toEqual(['open', 'a', 'stop'])
    expect(f.kit.deadLetters.map(({ message, reason }) => [message, reason])).toEqual([
      ['b', 'ActorStopped'],
      ['c', 'ActorStopped'],
      ['later', 'ActorStopped'],
    ])
  })

  it('are reported as unhandled if the behavior does not handle them after unstashing', async () => {
    await using f = await stashing((message, stash) =>
      message === 'open' ? stash.unstashAll(Behaviors.same) : Behaviors.unhandled,
    )

    await f.tell('-a', 'open', 'b')

    expect(f.kit.unhandled.map(({ message }) => message)).toEqual(['a', 'b'])
  })

  it('keep their order after unstashing when an async handler is slow', async () => {
    let finish: () => void = () => {}
    await using f = await stashing(async (message, stash) => {
      if (message === 'open') return stash.unstashAll(Behaviors.same)
      if (message === 'slow') await new Promise<void>((resolve) => (finish = resolve))
      return Behaviors.same
    })

    await f.tell('-slow', '-a', 'open', 'later')
    expect(f.heard).toEqual(['open', 'slow'])
    finish()
    await f.kit.settle()

    expect(f.heard).toEqual(['open', 'slow', 'a', 'later'])
  })

  it('do not delay watchWith messages or timer messages', async () => {
    await using f = await stashing((message, stash, context) => {
      if (message === 'begin') {
        context.timers.startSingleTimer('key', 'timer', 100)
        const child = context.spawn(Behaviors.stopped, 'child')
        context.watchWith(child, 'child gone')
      }
      return message === 'open' ? stash.unstashAll(Behaviors.same) : Behaviors.same
    })

    await f.tell('-a', 'begin')
    await f.kit.clock.advance('1s')

    expect(f.heard).toEqual(['begin', 'child gone', 'timer'])
    await f.tell('open')
    expect(f.heard.at(-1)).toBe('a')
  })

  it("can be added, unstashed or cleared only during the actor's turn", async () => {
    await using f = await stashing(() => Behaviors.same)

    for (const call of [
      () => f.stash.stash('x'),
      () => f.stash.unstash(1, Behaviors.same),
      () => f.stash.unstashAll(Behaviors.same),
      () => f.stash.clear(),
    ]) {
      expect(call).toThrow(expect.objectContaining({ code: 'OUTSIDE_OF_TURN' }))
    }
  })
})
