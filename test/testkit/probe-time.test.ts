import { type ActorRef, type Behavior, Behaviors, nodePlatform } from '@troupe/actor'
import { ActorTestKit, TestKitError } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

type Message = { readonly type: 'Number'; readonly value: number }
const number = (value: number): Message => ({ type: 'Number', value })

function fixture() {
  const kit = ActorTestKit.create({ waitMs: 20 })
  return { kit, probe: kit.createProbe<Message>(), [Symbol.asyncDispose]: () => kit.shutdown() }
}

/** Sends `message` to `to` when `delayMs` have passed. */
const later = (kit: ActorTestKit, to: ActorRef<Message>, message: Message, delayMs: number): void =>
  void kit.spawn(
    Behaviors.setup<never>((context) => {
      context.scheduleOnce(delayMs, to, message)
      return Behaviors.empty
    }),
  )

const failureOf = async (work: Promise<unknown>): Promise<string> => {
  try {
    await work
  } catch (error) {
    expect(error).toBeInstanceOf(TestKitError)
    expect(error).toMatchObject({ code: 'EXPECTATION_FAILED' })
    return (error as Error).message
  }
  throw new Error('the expectation was met')
}

describe('TestProbe with a manual clock', () => {
  it('does not advance the clock if an expectation is given no duration', async () => {
    await using f = fixture()
    later(f.kit, f.probe.ref, number(1), 1)

    await failureOf(f.probe.receiveMessage())

    expect(f.kit.clock.monotonicMs()).toBe(0)
  })

  it('advances the clock while it waits for a message, until the message arrives or the given duration has passed', async () => {
    await using f = fixture()
    later(f.kit, f.probe.ref, number(1), 30_000)

    await f.probe.expectMessage(number(1), '1m')

    expect(f.kit.clock.monotonicMs()).toBe(30_000)
    expect(await failureOf(f.probe.receiveMessage('1m'))).toContain(
      'expected a message, but none arrived within 60000 ms of manual time',
    )
    expect(f.kit.clock.monotonicMs()).toBe(90_000)
  })

  it('applies the duration of receiveMessages to all messages together, not to each message', async () => {
    await using f = fixture()
    for (const at of [40, 80, 120]) later(f.kit, f.probe.ref, number(at), at)

    expect(await failureOf(f.probe.receiveMessages(3, 100))).toContain(
      'expected 3 messages, number 3 of them, but none arrived within 20 ms of manual time',
    )
    expect(f.kit.clock.monotonicMs()).toBe(100)
  })

  it('advances the clock by the given duration in expectNoMessage', async () => {
    await using f = fixture()
    later(f.kit, f.probe.ref, number(1), 100)

    await f.probe.expectNoMessage(99)
    expect(await failureOf(f.probe.expectNoMessage(1))).toContain('expected no message')
    expect(f.kit.clock.monotonicMs()).toBe(100)
  })

  it('clock.expectNoMessageFor fails, and names the probe, if a probe receives a message', async () => {
    await using f = fixture()
    const other = f.kit.createProbe<Message>()
    later(f.kit, other.ref, number(1), 10)

    await f.kit.clock.expectNoMessageFor('9ms', f.probe, other)
    expect(await failureOf(f.kit.clock.expectNoMessageFor('1ms', f.probe, other))).toContain(
      '/system/probe-2 expected no message',
    )
  })

  it('expectTerminated fails if the actor is still running, but with a duration it advances the clock until the actor stops', async () => {
    await using f = fixture()
    const mortal = f.kit.spawn(
      Behaviors.setup<'stop'>((context) => {
        context.timers.startSingleTimer('end', 'stop', 5_000)
        return Behaviors.receive(() => Behaviors.stopped)
      }),
      'mortal',
    )

    expect(await failureOf(f.probe.expectTerminated(mortal))).toBe(
      '/system/probe-1 expected the end of /user/mortal, but it is still running\nno earlier messages',
    )
    await f.probe.expectTerminated(mortal, '10s')
    expect(f.kit.clock.monotonicMs()).toBe(5_000)
    await f.probe.expectTerminated(mortal)
  })
})

describe('TestProbe.within', () => {
  it('lets the expectations in its block advance the clock by at most its duration in total', async () => {
    await using f = fixture()
    for (const at of [40, 80, 120]) later(f.kit, f.probe.ref, number(at), at)

    await f.probe.within(100, async () => {
      expect(f.probe.remaining).toBe(100)
      await f.probe.expectMessage(number(40))
      expect(f.probe.remaining).toBe(60)
      await f.probe.expectMessage(number(80))
    })

    expect(f.kit.clock.monotonicMs()).toBe(80)
    expect(f.probe.remaining).toBe(Infinity)
    expect(await failureOf(f.probe.within(30, () => f.probe.receiveMessage()))).toContain(
      'none arrived within 30 ms of manual time',
    )
  })

  it('limits a nested block to the remaining time of the outer block', async () => {
    await using f = fixture()
    later(f.kit, f.probe.ref, number(1), 60)

    await f.probe.within(50, async () => {
      await f.kit.clock.advance(20)
      const inner = f.probe.within('1h', () => {
        expect(f.probe.remaining).toBe(30)
        return f.probe.receiveMessage('1h')
      })
      expect(await failureOf(inner)).toContain('none arrived within 30 ms of manual time')
      expect(f.probe.remaining).toBe(0)
    })

    expect(f.kit.clock.monotonicMs()).toBe(50)
  })

  it('fails if the block takes longer than its maximum or less than its minimum', async () => {
    await using f = fixture()

    expect(await failureOf(f.probe.within(10, () => f.kit.clock.advance(11)))).toBe(
      '/system/probe-1 expected a block that takes at most 10 ms, but it took 11 ms\nno earlier messages',
    )
    expect(
      await failureOf(
        f.probe.within({ atLeast: '20ms', atMost: '30ms' }, () => f.kit.clock.advance(19)),
      ),
    ).toContain('expected a block that takes at least 20 ms, but it took 19 ms')
  })

  it('returns the result of the block, and lifts its time limit even if the block throws', async () => {
    await using f = fixture()

    expect(await f.probe.within('1s', () => 5)).toBe(5)
    await expect(f.probe.within('1s', () => Promise.reject(new Error('a fault')))).rejects.toThrow(
      'a fault',
    )
    expect(f.probe.remaining).toBe(Infinity)
  })

  it('passes if its block ends with a longer expectNoMessage, which it cuts short at its own time limit', async () => {
    await using f = fixture()

    await f.probe.within({ atLeast: '1s', atMost: '1s' }, () => f.probe.expectNoMessage('1h'))

    expect(f.kit.clock.monotonicMs()).toBe(1_000)
  })
})

describe('TestProbe.awaitAssert', () => {
  const ticking = (seen: number[]): Behavior<'tick'> =>
    Behaviors.setup((context) => {
      context.timers.startTimerWithFixedDelay('tick', 'tick', 70)
      return Behaviors.receive(() => {
        seen.push(seen.length)
        return Behaviors.same
      })
    })

  it('retries the assertion as manual time advances, and returns its result', async () => {
    await using f = fixture()
    const seen: number[] = []
    f.kit.spawn(ticking(seen))

    const found = await f.probe.awaitAssert(
      () => {
        expect(seen.length).toBeGreaterThan(2)
        return seen.length
      },
      { within: '10s' },
    )

    expect(found).toBe(4)
    expect(f.kit.clock.monotonicMs()).toBe(300)
  })

  it('tries the assertion only once if no duration is given', async () => {
    await using f = fixture()
    let tries = 0

    const text = await failureOf(
      f.probe.awaitAssert(() => {
        tries++
        throw new Error('not yet')
      }),
    )

    expect(text).toBe('/system/probe-1 tried an assertion once, and it still fails: not yet')
    expect(tries).toBe(1)
    expect(f.kit.clock.monotonicMs()).toBe(0)
  })

  it('fails with the last error and the number of attempts', async () => {
    await using f = fixture()
    let tries = 0

    const text = await failureOf(
      f.probe.within('50ms', () =>
        f.probe.awaitAssert(
          () => {
            throw new Error(`try ${++tries}`)
          },
          { within: '1h', every: '20ms' },
        ),
      ),
    )

    expect(text).toBe(
      '/system/probe-1 tried an assertion 4 times within 50 ms, and it still fails: try 4',
    )
  })
})

describe('TestProbe in real time', () => {
  it('waits for a message from a real timer, and returns as soon as it arrives', async () => {
    await using kit = ActorTestKit.create({ platform: nodePlatform() })
    const probe = kit.createProbe<string>()
    const startedAt = performance.now()

    setTimeout(() => probe.ref.tell('late'), 5)

    await probe.expectMessage('late')
    expect(performance.now() - startedAt).toBeLessThan(1_000)
    await probe.expectNoMessage(1)
  })

  it('fails after the given duration, and states the duration in the error', async () => {
    await using kit = ActorTestKit.create({ platform: nodePlatform() })
    const probe = kit.createProbe<string>()

    expect(await failureOf(probe.expectMessage('never', 2))).toContain(
      "expected 'never', but none arrived within 2 ms\nno earlier",
    )
    expect(await failureOf(probe.within(3, () => probe.receiveMessage('1h')))).toMatch(
      /none arrived within ([0-2](\.\d+)?|3) ms/,
    )
  })

  it('lets a within() block exceed its time limit only by a silence', async () => {
    await using kit = ActorTestKit.create({ platform: nodePlatform() })
    const probe = kit.createProbe<string>()
    const late = () => new Promise<void>((resolve) => void setTimeout(resolve, 5))

    await probe.within(100, () => probe.expectNoMessage('1s'))
    for (const block of [late, () => late().then(() => probe.expectNoMessage())])
      expect(await failureOf(probe.within(1, block))).toMatch(/takes at most 1 ms, but it took/)
  })

  it('retries awaitAssert until the assertion passes', async () => {
    await using kit = ActorTestKit.create({ platform: nodePlatform() })
    let isThere = false
    setTimeout(() => (isThere = true), 5)

    await kit.createProbe().awaitAssert(() => expect(isThere).toBe(true), { every: 1 })
  })
})
