import { type ActorRef, Behaviors } from '@troupe/actor'
import { ActorTestKit, type TestProbe } from '@troupe/testkit'
import { actorTest } from '@troupe/testkit/vitest'
import { describe, expect, expectTypeOf, it } from 'vitest'

type Answer = { readonly type: 'Answer'; readonly value: number }
const answer = (value: number): Answer => ({ type: 'Answer', value })

const textOf = async (work: () => unknown): Promise<string> => {
  try {
    await work()
  } catch (error) {
    return (error as Error).message
  }
  throw new Error('the expectation was met')
}

describe('actorTest', () => {
  let last: ActorTestKit | undefined

  actorTest('provides a kit and typed probes as fixtures', async ({ kit, probe }) => {
    const answers = probe<Answer>()
    kit
      .spawn(
        Behaviors.receive<ActorRef<Answer>>((replyTo) => {
          replyTo.tell(answer(42))
          return Behaviors.same
        }),
      )
      .tell(answers.ref)

    await answers.expectMessage(answer(42))
    expectTypeOf(answers).toEqualTypeOf<TestProbe<Answer>>()
    // @ts-expect-error a probe that nobody typed takes nothing
    expectTypeOf(probe().ref).toExtend<ActorRef<Answer>>()
    last = kit
  })

  actorTest(
    'creates a new kit for each test, and shuts down the kit of the previous test',
    async ({ kit, probe }) => {
      expect(kit).not.toBe(last)
      expect(probe('named').ref.path).toBe('/system/named-1')
      await expect(last?.system.whenTerminated).resolves.toBeUndefined()
    },
  )

  const seeded = actorTest.extend({ kitOptions: { name: 'seeded', seed: 7 } })

  seeded('passes kitOptions to the kit', ({ kit }) => {
    expect(kit.system.name).toBe('seeded')
  })
})

describe('the Vitest matchers of the test kit', () => {
  actorTest(
    'toReceive consumes and compares the next message of a probe, and cannot be negated',
    async ({ probe }) => {
      const answers = probe<Answer>()
      answers.ref.tell(answer(1))
      answers.ref.tell(answer(2))

      await expect(answers).toReceive(answer(1))
      expect(await textOf(() => expect(answers).toReceive(answer(3)))).toBe(
        [
          "/system/probe-1 expected { type: 'Answer', value: 3 }, but got { type: 'Answer', value: 2 }",
          'different:',
          '  value: expected 3, got 2',
          'earlier messages, oldest first:',
          "  { type: 'Answer', value: 1 }",
        ].join('\n'),
      )
      expect(await textOf(() => expect(answers).not.toReceive(answer(3)))).toBe(
        'expect(probe).not.toReceive does not say what should come instead: use toReceiveNothing, or take the message out with receiveMessage',
      )
    },
  )

  actorTest(
    'toReceive and toReceiveNothing advance the manual clock by up to the given duration',
    async ({ kit, probe }) => {
      const answers = probe<Answer>()
      kit.spawn(
        Behaviors.setup<never>((context) => {
          context.scheduleOnce(60_000, answers.ref, answer(1))
          return Behaviors.empty
        }),
      )

      await expect(answers).toReceiveNothing('59s')
      await expect(answers).toReceive(answer(1), '1s')
      expect(kit.clock.monotonicMs()).toBe(60_000)
    },
  )

  actorTest('toReceiveNothing passes only if the probe has no message', async ({ probe }) => {
    const answers = probe<Answer>()

    await expect(answers).toReceiveNothing()
    expect(await textOf(() => expect(answers).not.toReceiveNothing())).toBe(
      '/system/probe-1 expected a message, but none arrived',
    )
    answers.ref.tell(answer(1))
    expect(await textOf(() => expect(answers).toReceiveNothing())).toBe(
      "/system/probe-1 expected no message, but got { type: 'Answer', value: 1 }\nno earlier messages",
    )
  })

  const impatient = actorTest.extend({ kitOptions: { waitMs: 5 } })

  impatient('toTerminate passes only if the actor has stopped', async ({ kit, probe }) => {
    const ref = kit.spawn(
      Behaviors.receive<'stop'>(() => Behaviors.stopped),
      'mortal',
    )
    const watcher = probe()

    expect(await textOf(() => expect(watcher).toTerminate(ref))).toBe(
      '/system/probe-1 expected the end of /user/mortal, but it is still running\nno earlier messages',
    )
    ref.tell('stop')
    await expect(watcher).toTerminate(ref)
    expect(await textOf(() => expect(watcher).not.toTerminate(ref))).toBe(
      '/system/probe-1 expected /user/mortal to keep running, but it has stopped',
    )
  })

  actorTest(
    'toHaveReceived and toHaveReceivedExactly check all received messages without consuming them',
    async ({ kit, probe }) => {
      const answers = probe<Answer>()
      expect(answers).toHaveReceivedExactly([])
      expect(await textOf(() => expect(answers).toHaveReceived(answer(3)))).toBe(
        "/system/probe-1 expected to have received { type: 'Answer', value: 3 }, but received nothing",
      )
      answers.ref.tell(answer(1))
      answers.ref.tell(answer(2))
      await kit.settle()

      expect(answers).toHaveReceived(answer(2))
      expect(answers).not.toHaveReceived(answer(3))
      expect(answers).toHaveReceived({ type: 'Answer', value: expect.any(Number) as number })
      expect(answers).toHaveReceivedExactly([answer(1), answer(2)])
      expect(answers).not.toHaveReceivedExactly([answer(2), answer(1)])
      expect(await textOf(() => expect(answers).toHaveReceivedExactly([answer(1)]))).toBe(
        [
          "/system/probe-1 expected to have received exactly [ { type: 'Answer', value: 1 } ], but received so far, oldest first:",
          "  { type: 'Answer', value: 1 }",
          "  { type: 'Answer', value: 2 }",
        ].join('\n'),
      )
      expect(await textOf(() => expect(answers).not.toHaveReceived(answer(1)))).toContain(
        "expected not to have received { type: 'Answer', value: 1 }, but received so far",
      )
      await answers.expectMessage(answer(1))
    },
  )

  actorTest('toHaveNoDeadLetters fails with a list of the dead letters', async ({ kit }) => {
    const ref = kit.spawn<string>(Behaviors.empty, 'deaf')
    expect(kit).toHaveNoDeadLetters()
    expect(kit).toHaveNoUnhandled()

    ref.tell('hello')
    await kit.stop(ref)
    ref.tell('still there?')

    expect(await textOf(() => expect(kit).toHaveNoDeadLetters())).toBe(
      "expected no dead letters, but there are 2:\n  'hello' for /user/deaf: ActorStopped\n  'still there?' for /user/deaf: ActorStopped",
    )
    expect(kit).not.toHaveNoDeadLetters()
  })

  it('toHaveReceived and toHaveNoDeadLetters reject a subject that is not a probe or a kit', async () => {
    expect(await textOf(() => expect('text').toHaveReceived(1 as never))).toBe(
      "expect(…).toHaveReceived is for a TestProbe, got 'text'",
    )
    expect(await textOf(() => expect('text').toHaveNoDeadLetters())).toBe(
      "expect(…).toHaveNoDeadLetters is for an ActorTestKit, got 'text'",
    )
  })

  it('toReceive and toHaveReceived reject messages of the wrong type at compile time', () => {
    const mistakes = (probe: TestProbe<Answer>): void => {
      // @ts-expect-error no message of this probe
      void expect(probe).toReceive({ type: 'Answer', value: 'five' })
      // @ts-expect-error no message of this probe
      expect(probe).toHaveReceived('five')
      expectTypeOf(expect(probe).toReceive(answer(1))).toEqualTypeOf<Promise<void>>()
    }
    expect(mistakes).toBeTypeOf('function')
  })
})
