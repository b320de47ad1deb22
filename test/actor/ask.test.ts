import { ActorError, type ActorRef, ActorSystem, askAgain, Behaviors } from '@troupe/actor'
import { ActorTestKit, CapturedLogs } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'
import { doubling, type Question, question } from './doubling.ts'

/** How often reply and timeout race; the full run of the acceptance test is `TROUPE_ASK_RACES=1000000`. */
const RACES = Number(process.env['TROUPE_ASK_RACES'] ?? 200_000)

describe('an ask', () => {
  it('resolves with the reply', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(doubling)

    expect(await ref.ask(question(21), { timeoutMs: 1_000 })).toBe(42)
    expect(kit.clock.timers.size).toBe(0)
  })

  it('resolves with its own reply when 1,000 asks run concurrently', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(doubling)

    const replies = await Promise.all(
      Array.from({ length: 1_000 }, (_, i) => ref.ask(question(i), { timeoutMs: 1_000 })),
    )

    expect(replies).toEqual(Array.from({ length: 1_000 }, (_, i) => i * 2))
  })

  it('starts a timer only if the reply does not arrive immediately', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(doubling)
    const silent = kit.spawn<Question>(Behaviors.ignore)
    await kit.settle()

    const answered = ref.ask(question(21), { timeoutMs: 1_000 })
    expect(kit.clock.timers.size).toBe(0)
    expect(await answered).toBe(42)
    const open = silent.ask(question(1), { timeoutMs: 1_000 }).catch((error: ActorError) => error)
    expect(kit.clock.timers.size).toBe(0)
    await kit.settle()

    expect(kit.clock.timers.size).toBe(1)
    await kit.clock.advance(1_000)
    expect(await open).toMatchObject({ code: 'ASK_TIMED_OUT' })
  })

  it('settles in reply order when several asks are pending', async () => {
    await using kit = ActorTestKit.create()
    const refs = [1, 2, 3].map(() => kit.spawn(doubling))
    await kit.settle()
    const heard: number[] = []

    for (const [i, ref] of refs.entries()) {
      void ref.ask(question(i), { timeoutMs: 1_000 }).then((reply) => heard.push(reply / 2))
    }
    await kit.settle()

    expect(heard).toEqual([0, 1, 2])
  })

  it('fails at its timeout and not before, with an error that names the target, the message type and the wait (akka #29376)', async () => {
    await using kit = ActorTestKit.create()
    const silent = kit.spawn<Question>(Behaviors.ignore, 'silent')
    let outcome: unknown = 'open'
    silent.ask(question(1), { timeoutMs: 500 }).catch((error: unknown) => (outcome = error))

    await kit.clock.advance(499)
    expect(outcome).toBe('open')
    await kit.clock.advance(1)

    expect(outcome).toBeInstanceOf(ActorError)
    expect(outcome).toMatchObject({
      code: 'ASK_TIMED_OUT',
      message: '/user/silent did not answer Question within 500 ms (waited 500 ms)',
    })
    // It would show the timer, and cost more than the rest when many asks time out.
    expect(kit.system.metrics.asksTimedOut).toBe(1)
  })

  it('mentions in its timeout error that the target has stopped in the meantime', async () => {
    await using kit = ActorTestKit.create()
    const quitter = kit.spawn(
      Behaviors.receive<Question>(() => Behaviors.stopped),
      'quitter',
    )
    const outcome = quitter
      .ask(question(1), { timeoutMs: 500 })
      .catch((error: Error) => error.message)

    await kit.clock.advance(500)

    expect(await outcome).toContain('it has stopped meanwhile')
  })

  it('resolves with the first reply, and further or late replies become dead letters', async () => {
    await using kit = ActorTestKit.create()
    const late: ActorRef<number>[] = []
    const ref = kit.spawn(
      Behaviors.receive<Question>(({ value, replyTo }) => {
        if (value === 0) late.push(replyTo)
        else {
          replyTo.tell(1)
          replyTo.tell(2)
        }
        return Behaviors.same
      }),
    )

    expect(await ref.ask(question(1), { timeoutMs: 100 })).toBe(1)
    const timedOut = ref
      .ask(question(0), { timeoutMs: 100 })
      .catch((error: ActorError) => error.code)
    await kit.clock.advance(100)
    late[0]?.tell(3)

    expect(await timedOut).toBe('ASK_TIMED_OUT')
    expect(kit.deadLetters.map(({ message, reason }) => [message, reason])).toEqual([
      [2, 'LateReply'],
      [3, 'LateReply'],
    ])
  })

  it('fails at once when the target is known to have stopped, and sends it nothing', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(doubling)
    await kit.stop(ref)

    await expect(ref.ask(question(1), { timeoutMs: 1_000 })).rejects.toMatchObject({
      code: 'TARGET_TERMINATED',
    })
    expect(kit.clock.timers.size).toBe(0)
    expect(kit.deadLetters).toEqual([])
  })

  it('rejects if the message factory throws, and a later reply becomes a dead letter', async () => {
    await using kit = ActorTestKit.create()
    const addresses: ActorRef<number>[] = []
    const asked = kit.spawn(doubling).ask<number>(
      (replyTo) => {
        addresses.push(replyTo)
        throw new Error('nothing to ask')
      },
      { timeoutMs: 100 },
    )

    await expect(asked).rejects.toThrow('nothing to ask')
    addresses[0]?.tell(1)

    expect(kit.deadLetters.map(({ reason }) => reason)).toEqual(['LateReply'])
    expect(kit.clock.timers.size).toBe(0)
  })

  it.each([0, -1, Number.NaN])('rejects a timeout of %s as invalid', async (timeoutMs) => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(doubling)

    await expect(ref.ask(question(1), { timeoutMs })).rejects.toThrow('timeoutMs must be > 0')
  })

  it(
    'settles exactly once when reply and timeout race',
    { tags: 'long', timeout: 120_000 },
    async () => {
      await using kit = ActorTestKit.create()
      const random = kit.system.platform.random.fork('race')
      const { timers } = kit.clock
      const ref = kit.spawn(
        Behaviors.receive<Question>(({ value, replyTo }, context) => {
          context.scheduleOnce(random.below(20), replyTo, value)
          return Behaviors.same
        }),
      )
      let replies = 0
      let timeouts = 0
      let settled = 0
      const wrong: number[] = []
      const atOnce = 10_000
      for (let from = 0; from < RACES; from += atOnce) {
        for (let value = from; value < from + atOnce; value++) {
          ref
            .ask(question(value), { timeoutMs: 10 })
            .then(
              (reply) => void (reply === value ? replies++ : wrong.push(value)),
              () => void timeouts++,
            )
            .finally(() => void settled++)
        }
        await kit.settle()
        // By their deadlines, and those of the same one by when they were started.
        while (timers.fireNext());
        await kit.settle()
      }

      expect(wrong).toEqual([])
      expect([settled, replies + timeouts]).toEqual([RACES, RACES])
      expect(replies).toBeGreaterThan(RACES / 3)
      expect(timeouts).toBeGreaterThan(RACES / 3)
      expect(kit.system.metrics.asksTimedOut).toBe(timeouts)
      // Each question is answered once: what did not settle its ask came late.
      expect(kit.system.deadLetters.counts.get('LateReply')).toBe(timeouts)
    },
  )

  it('rejects if the message factory throws, and leaves no timer running', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(doubling)

    const outcome = ref.ask<number>(
      () => {
        throw new Error('no question')
      },
      { timeoutMs: 1_000 },
    )

    await expect(outcome).rejects.toThrow('no question')
    expect(kit.clock.timers.size).toBe(0)
  })

  it('resolves, and starts no timer, if the reply is sent inside the message factory', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn<Question>(Behaviors.ignore)

    const reply = await ref.ask<number>(
      (replyTo) => {
        replyTo.tell(7)
        return question(1)(replyTo)
      },
      { timeoutMs: 1_000 },
    )

    expect(reply).toBe(7)
    expect(kit.clock.timers.size).toBe(0)
    await kit.clock.advance('1h')
    expect(kit.system.metrics.asksTimedOut).toBe(0)
  })

  it('fails when its own system terminates, but not when another system on the same clock does', async () => {
    const kit = ActorTestKit.create()
    await using other = ActorTestKit.create({ clock: kit.clock })
    const outcomes: unknown[] = []
    for (const { system } of [kit, other]) {
      const silent = system.systemActorOf<Question>(Behaviors.ignore, 'silent')
      silent.ask(question(1), { timeoutMs: 100_000 }).catch((error) => outcomes.push(error))
    }
    await kit.settle()

    await kit.shutdown()

    expect(outcomes).toEqual([expect.objectContaining({ code: 'SYSTEM_TERMINATED' })])
    expect(kit.system.metrics.asksTimedOut).toBe(0)
    await kit.clock.advance(100_000)
    expect(outcomes[1]).toMatchObject({ code: 'ASK_TIMED_OUT' })
  })

  it('fails at once with MAILBOX_FULL when the mailbox is full, and askAgain does not retry it', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(doubling, 'small', { mailboxCapacity: 2 })
    const codeOf = (asked: Promise<number>) => asked.catch((error: ActorError) => error.code)
    const options = { timeoutMs: 1_000, attempts: 5 }

    const outcomes = [1, 2, 3].map((value) => codeOf(askAgain(ref, question(value), options)))

    expect(await Promise.all(outcomes)).toEqual([2, 4, 'MAILBOX_FULL'])
    expect(kit.deadLetters.map(({ reason }) => reason)).toEqual(['MailboxFull'])
    expect(kit.clock.timers.size).toBe(0)
  })

  it('fails at once when the target stops before it has handled the request', async () => {
    await using kit = ActorTestKit.create()
    const quitter = kit.spawn(
      Behaviors.receive<Question>(() => Behaviors.stopped),
      'quitter',
    )
    const heard = quitter.ask(question(1), { timeoutMs: 1_000 })
    const unheard = quitter.ask(question(2), { timeoutMs: 1_000 })

    await expect(unheard).rejects.toMatchObject({
      code: 'TARGET_TERMINATED',
      message: '/user/quitter has stopped, and did not handle Question (ActorStopped)',
    })
    // Somebody else may still have the address of the first one.
    expect(kit.clock.timers.size).toBe(1)
    const late = heard.catch((error: ActorError) => error.code)
    await kit.clock.advance(1_000)
    expect(await late).toBe('ASK_TIMED_OUT')
  })

  it('yields to I/O before it rejects a dropped request, so that an immediate retry loop cannot block the event loop', async () => {
    const { logger } = new CapturedLogs()
    const system = ActorSystem.create<Question>(Behaviors.ignore, 'real', { logger })
    const refused = (replyTo: ActorRef<number>): Question => {
      const message = question(1)(replyTo)
      system.deadLetters.drop(message, system, 'StashFull')
      return message
    }
    let hasHappened = false
    system.platform.executor.afterIo(() => (hasHappened = true))

    let attempts = 0
    while (!hasHappened && ++attempts < 1_000) {
      await expect(system.ask(refused, { timeoutMs: 60_000 })).rejects.toThrow(/StashFull/)
    }

    expect(attempts).toBeLessThan(10)
    await system.terminate()
  })

  it('still gets its reply when the request is forwarded to several actors and one of them has a full mailbox', async () => {
    await using kit = ActorTestKit.create()
    const full = kit.spawn<Question>(Behaviors.ignore, 'full', { mailboxCapacity: 1 })
    const helper = kit.spawn(doubling, 'helper')
    const both = kit.spawn(
      Behaviors.receive<Question>((message) => {
        for (const ref of [full, full, helper]) ref.tell(message)
        return Behaviors.same
      }),
    )

    expect(await both.ask(question(4), { timeoutMs: 1_000 })).toBe(8)
    expect(kit.deadLetters.map(({ reason }) => reason)).toEqual(['MailboxFull'])
  })

  it('names the full mailbox in its timeout error if the request was forwarded and dropped there', async () => {
    await using kit = ActorTestKit.create()
    const full = kit.spawn<Question>(Behaviors.ignore, 'full', { mailboxCapacity: 1 })
    const hall = kit.spawn(
      Behaviors.receive<Question>((message) => {
        for (const ref of [full, full]) ref.tell(message)
        return Behaviors.same
      }),
      'hall',
    )
    const outcome = hall.ask(question(4), { timeoutMs: 1_000 }).catch((error: Error) => error)
    await kit.clock.advance(1_000)

    expect(await outcome).toMatchObject({
      code: 'ASK_TIMED_OUT',
      message: expect.stringMatching(
        /; it was forwarded to \/user\/full, and lost there \(MailboxFull\)$/,
      ),
    })
  })
})
