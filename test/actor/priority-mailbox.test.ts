import { type ActorRef, Behaviors, type SpawnOptions, SupervisorStrategy } from '@troupe/actor'
import { stopAfterMailbox } from '@troupe/actor/spi'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// Priority and control-aware mailboxes, and what becomes of messages in one that is full.

interface Numbered {
  readonly priority: number
  readonly text: string
}

const numbered = (priority: number, text: string): Numbered => ({ priority, text })

/** Holds its first message until the test lets it go, so that the others wait and are put in order. */
function fixture(options: SpawnOptions<Numbered>) {
  const kit = ActorTestKit.create()
  const heard: string[] = []
  let open: () => void = () => {}
  const gate = new Promise<void>((resolve) => (open = resolve))
  const target = kit.spawn<never>(Behaviors.empty, 'target')
  let adapter: ActorRef<string> | undefined
  const ref = kit.spawn(
    Behaviors.supervise(
      Behaviors.setup<Numbered>((context) => {
        adapter ??= context.messageAdapter<string>((text) => numbered(0, text))
        context.watch(target)
        return Behaviors.receive(
          async ({ text }) => {
            if (text === 'hold') await gate
            else if (text === 'fail') throw new Error('as told')
            else heard.push(text)
            return Behaviors.same
          },
          (signal) => {
            heard.push(signal.type)
            return Behaviors.same
          },
        )
      }),
    ).onFailure(SupervisorStrategy.restart()),
    'prioritised',
    options,
  )
  const hold = async (): Promise<void> => {
    ref.tell(numbered(0, 'hold'))
    await kit.settle()
  }
  const letGo = async (): Promise<void> => {
    open()
    await kit.settle()
  }
  return {
    kit,
    heard,
    ref,
    target,
    hold,
    letGo,
    adapted: (text: string) => adapter?.tell(text),
    [Symbol.asyncDispose]: () => kit.shutdown(),
  }
}

const byPriority: SpawnOptions<Numbered> = { priority: (message) => message.priority }

describe('a priority mailbox', () => {
  it('delivers 5,000 random messages in the order of a stable sort by priority', async () => {
    await using f = fixture(byPriority)
    const random = f.kit.system.platform.random.fork('priorities')
    const told = Array.from({ length: 5_000 }, (_, i) => numbered(random.below(20) - 10, `${i}`))
    await f.hold()

    for (const message of told) f.ref.tell(message)
    await f.letGo()

    expect(f.heard).toEqual(
      told.toSorted((a, b) => a.priority - b.priority).map(({ text }) => text),
    )
  })

  it('lets high-priority messages overtake messages that were queued while the actor was busy', async () => {
    await using f = fixture({ priority: ({ text }) => (text.startsWith('control') ? 0 : 1) })
    await f.hold()

    for (const text of ['a', 'b', 'control 1', 'c', 'control 2']) f.ref.tell(numbered(0, text))
    await f.letGo()

    expect(f.heard).toEqual(['control 1', 'control 2', 'a', 'b', 'c'])
  })

  it('keeps the priority order across a restart', async () => {
    await using f = fixture(byPriority)
    await f.hold()

    f.ref.tell(numbered(3, 'c'))
    f.ref.tell(numbered(1, 'fail'))
    f.ref.tell(numbered(2, 'b'))
    f.ref.tell(numbered(0, 'a'))
    await f.letGo()

    expect(f.heard).toEqual(['a', 'PreRestart', 'b', 'c'])
  })

  it('gives Terminated signals and adapted messages priority 0, without calling the priority function on them', async () => {
    await using f = fixture({
      priority: (message) => {
        if (typeof message !== 'object') throw new TypeError('not one of ours')
        return message.priority
      },
    })
    await f.hold()

    f.ref.tell(numbered(1, 'later'))
    f.adapted('adapted')
    f.ref.tell(numbered(-1, 'first'))
    await f.kit.stop(f.target)
    await f.letGo()

    expect(f.heard).toEqual(['first', 'adapted', 'Terminated', 'later'])
    expect(f.kit.logs.withPhrase('priority failed')).toEqual([])
  })

  it('logs a priority function that throws or returns NaN, and gives the message priority 0', async () => {
    await using f = fixture({
      priority: ({ priority, text }) => {
        if (text === 'broken') throw new Error('cannot judge this')
        return text === 'none' ? Number.NaN : priority
      },
    })
    await f.hold()

    for (const message of [numbered(1, 'c'), numbered(5, 'broken'), numbered(5, 'none')]) {
      f.ref.tell(message)
    }
    await f.letGo()

    expect(f.heard).toEqual(['broken', 'none', 'c'])
    expect(f.kit.logs.withPhrase('priority failed').map(({ fields }) => fields['actor'])).toEqual([
      '/user/prioritised',
      '/user/prioritised',
    ])
  })

  it('with a capacity drops a new message when it is full, even if that message has the highest priority', async () => {
    await using f = fixture({ ...byPriority, mailboxCapacity: 2 })
    await f.hold()

    for (const message of [numbered(2, 'b'), numbered(1, 'a'), numbered(0, 'too much')]) {
      f.ref.tell(message)
    }
    await f.letGo()

    expect(f.heard).toEqual(['a', 'b'])
    expect(f.kit.deadLetters.map(({ message, reason }) => [message, reason])).toEqual([
      [numbered(0, 'too much'), 'MailboxFull'],
    ])
  })

  it('turns its remaining messages into dead letters when the actor stops', async () => {
    await using f = fixture(byPriority)
    await f.hold()
    f.ref.tell(numbered(2, 'b'))
    f.ref.tell(numbered(1, 'a'))

    await f.kit.stop(f.ref)
    await f.letGo()

    expect(f.kit.deadLetters.map(({ message }) => (message as Numbered).text)).toEqual(['a', 'b'])
  })

  it('delivers unstashed messages before all queued messages', async () => {
    await using kit = ActorTestKit.create()
    const heard: string[] = []
    const ref = kit.spawn(
      Behaviors.setup<Numbered>((context) => {
        const stash = context.stash(10)
        return Behaviors.receive((message) => {
          if (message.text !== 'open') stash.stash(message)
          else {
            return stash.unstashAll(
              Behaviors.receive(({ text }) => {
                heard.push(text)
                return Behaviors.same
              }),
            )
          }
          return Behaviors.same
        })
      }),
      undefined,
      byPriority,
    )

    // All of them wait before the first is handled: `open` comes last, `x` after it.
    for (const message of [
      numbered(9, 'x'),
      numbered(5, 'open'),
      numbered(1, 'a'),
      numbered(3, 'b'),
    ]) {
      ref.tell(message)
    }
    await kit.settle()

    expect(heard).toEqual(['a', 'b', 'x'])
  })

  it('is drained completely before stopAfterMailbox stops the actor', async () => {
    await using f = fixture(byPriority)
    await f.hold()

    f.ref.tell(numbered(5, 'c'))
    f.ref.tell(numbered(1, 'a'))
    stopAfterMailbox(f.ref)
    f.ref.tell(numbered(3, 'b'))
    await f.letGo()

    expect(f.heard).toEqual(['a', 'b', 'c', 'PostStop'])
    expect(f.kit.deadLetters).toEqual([])
  })

  it('rejects the overflow strategy DropOldest as an invalid setting', async () => {
    await using kit = ActorTestKit.create()

    expect(() =>
      kit.spawn<Numbered>(Behaviors.empty, undefined, {
        ...byPriority,
        mailboxCapacity: 2,
        overflow: 'DropOldest',
      }),
    ).toThrow(expect.objectContaining({ code: 'INVALID_SETTING' }))
  })
})

describe('a full mailbox with DropOldest', () => {
  it('keeps the newest messages, and reports each dropped message as a dead letter', async () => {
    await using f = fixture({ mailboxCapacity: 2, overflow: 'DropOldest' })
    await f.hold()

    for (const text of ['a', 'b', 'c', 'd']) f.ref.tell(numbered(0, text))
    await f.letGo()

    expect(f.heard).toEqual(['c', 'd'])
    expect(f.kit.deadLetters.map(({ message }) => (message as Numbered).text)).toEqual(['a', 'b'])
    expect([...f.kit.system.deadLetters.counts]).toEqual([['MailboxFull', 2]])
  })

  it('keeps only the newest message if its capacity is 1', async () => {
    await using f = fixture({ mailboxCapacity: 1, overflow: 'DropOldest' })
    await f.hold()

    for (const text of ['a', 'b', 'c']) f.ref.tell(numbered(0, text))
    await f.letGo()

    expect(f.heard).toEqual(['c'])
  })

  it('drops the oldest message even if the new message is the same object', async () => {
    await using f = fixture({ mailboxCapacity: 2, overflow: 'DropOldest' })
    await f.hold()

    const tick = numbered(0, 'tick')
    for (let i = 0; i < 5; i++) f.ref.tell(tick)
    await f.letGo()

    expect(f.heard).toEqual(['tick', 'tick'])
    expect([...f.kit.system.deadLetters.counts]).toEqual([['MailboxFull', 3]])
  })

  it('does not drop a Terminated signal, even if it is the oldest entry', async () => {
    await using f = fixture({ mailboxCapacity: 2, overflow: 'DropOldest' })
    await f.hold()
    await f.kit.stop(f.target)

    for (const text of ['a', 'b', 'c']) f.ref.tell(numbered(0, text))
    await f.letGo()

    expect(f.heard).toContain('Terminated')
    expect(f.heard.length + f.kit.deadLetters.length).toBe(4)
  })

  it('treats adapted messages like other messages when it drops the oldest', async () => {
    await using f = fixture({ mailboxCapacity: 2, overflow: 'DropOldest' })
    await f.hold()

    f.adapted('a')
    for (const text of ['b', 'c']) f.ref.tell(numbered(0, text))
    f.adapted('d')
    await f.letGo()

    expect(f.heard).toEqual(['c', 'd'])
    expect(f.kit.deadLetters.map(({ message }) => message)).toEqual(['a', numbered(0, 'b')])
  })
})
