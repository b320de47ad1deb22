import { type ActorRef, type Behavior, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

/** A door that the test opens. */
class Gate {
  open: () => void = () => {}
  fail: (error: Error) => void = () => {}
  readonly passed: Promise<void> = new Promise((resolve, reject) => {
    this.open = resolve
    this.fail = reject
  })
}

const waiting = (gate: Gate, report: ActorRef<string>): Behavior<string> =>
  Behaviors.receive<string>(
    async (message) => {
      report.tell(`begin ${message}`)
      if (message === 'slow') await gate.passed
      report.tell(`end ${message}`)
      return message === 'stop' ? Behaviors.stopped : Behaviors.same
    },
    (signal) => {
      report.tell(signal.type)
      return Behaviors.same
    },
  )

function fixture(wrap: (behavior: Behavior<string>) => Behavior<string> = (behavior) => behavior) {
  const kit = ActorTestKit.create()
  const probe = kit.createProbe<string>()
  const gate = new Gate()
  const ref = kit.spawn(wrap(waiting(gate, probe.ref)), 'waiting')
  return { kit, probe, gate, ref, [Symbol.asyncDispose]: () => kit.shutdown() }
}

describe('an async handler', () => {
  it("blocks the actor's next message until its promise settles", async () => {
    await using f = fixture()

    f.ref.tell('slow')
    f.ref.tell('next')
    await f.probe.expectMessage('begin slow')
    await f.probe.expectNoMessage()
    f.gate.open()

    expect(await f.probe.receiveMessages(3)).toEqual(['end slow', 'begin next', 'end next'])
  })

  it('can stop the actor by resolving to Behaviors.stopped', async () => {
    await using f = fixture()

    f.ref.tell('stop')

    expect(await f.probe.receiveMessages(3)).toEqual(['begin stop', 'end stop', 'PostStop'])
  })

  it('does not delay stopping the actor while its promise is pending', async () => {
    await using f = fixture()
    f.ref.tell('slow')
    f.ref.tell('waiting')
    await f.probe.expectMessage('begin slow')

    await f.kit.stop(f.ref)

    await f.probe.expectMessage('PostStop')
    expect(f.kit.deadLetters.map(({ message }) => message)).toEqual(['waiting'])
    f.gate.open()
    await f.probe.expectMessage('end slow')
    await f.probe.expectNoMessage()
  })

  it('fails the actor when its promise rejects, and the supervisor strategy applies', async () => {
    await using f = fixture((behavior) =>
      Behaviors.supervise(behavior).onFailure(SupervisorStrategy.restart()),
    )
    f.ref.tell('slow')
    f.ref.tell('next')
    await f.probe.expectMessage('begin slow')

    f.gate.fail(new Error('lost'))

    expect(await f.probe.receiveMessages(3)).toEqual(['PreRestart', 'begin next', 'end next'])
    expect(f.kit.logs.withPhrase('actor failed')[0]?.fields['messageType']).toBe('string')
  })

  it('fails the actor with HANDLER_TIMED_OUT after the default timeout of 30 seconds', async () => {
    await using f = fixture()
    f.ref.tell('slow')
    await f.kit.clock.advance(29_999)
    expect(await f.probe.receiveMessages(1)).toEqual(['begin slow'])
    await f.probe.expectNoMessage()

    await f.kit.clock.advance(1)

    await f.probe.expectMessage('PostStop')
    expect(f.kit.logs.withPhrase('actor failed')[0]?.fields['err']).toMatchObject({
      code: 'HANDLER_TIMED_OUT',
      message: expect.stringContaining('/user/waiting did not finish within 30000 ms'),
    })
  })

  it('times out after the handlerTimeoutMs that was set for its actor', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const ref = kit.spawn(waiting(new Gate(), probe.ref), 'hasty', { handlerTimeoutMs: 50 })
    ref.tell('slow')
    await probe.expectMessage('begin slow')

    await kit.clock.advance(50)

    await probe.expectMessage('PostStop')
  })

  it('has its error logged, without failing the actor a second time, if it rejects after its timeout', async () => {
    await using f = fixture((behavior) =>
      Behaviors.supervise(behavior).onFailure(SupervisorStrategy.resume),
    )
    f.ref.tell('slow')
    await f.kit.clock.advance('30s')
    f.ref.tell('next')

    expect(await f.probe.receiveMessages(3)).toEqual(['begin slow', 'begin next', 'end next'])
    f.gate.fail(new Error('too late'))
    await f.probe.expectNoMessage()
    expect(f.kit.system.metrics.failures).toBe(1)
    expect(
      f.kit.logs.withPhrase(
        'async handler failed after its timeout or after the actor stopped or restarted',
      ),
    ).toHaveLength(1)
  })

  it('has its error logged if it rejects after its timeout, even when that error is an ask timeout', async () => {
    await using kit = ActorTestKit.create()
    const silent = kit.spawn<ActorRef<string>>(Behaviors.ignore)
    const ref = kit.spawn(
      Behaviors.receive<string>(async () => {
        await silent.ask<string>((replyTo) => replyTo, { timeoutMs: 100 })
        return Behaviors.same
      }),
      'waiting',
      { handlerTimeoutMs: 50 },
    )

    ref.tell('x')
    await kit.clock.advance(100)

    expect(
      kit.logs
        .withPhrase(
          'async handler failed after its timeout or after the actor stopped or restarted',
        )
        .map(({ fields }) => (fields['err'] as { code: string }).code),
    ).toEqual(['ASK_TIMED_OUT'])
  })

  it('does not unblock the mailbox if it settles after its timeout while the next handler is pending', async () => {
    await using kit = ActorTestKit.create()
    const heard: string[] = []
    const gates = new Map([
      ['first', new Gate()],
      ['second', new Gate()],
    ])
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.receive<string>(async (message) => {
          heard.push(message)
          await gates.get(message)?.passed
          return Behaviors.same
        }),
      ).onFailure(SupervisorStrategy.resume),
      'waiting',
      { handlerTimeoutMs: 100 },
    )
    for (const message of ['first', 'second', 'third']) ref.tell(message)
    await kit.clock.advance(150)
    expect(heard).toEqual(['first', 'second'])

    gates.get('first')?.open()
    await kit.settle()
    expect(heard).toEqual(['first', 'second'])
    gates.get('second')?.open()
    await kit.settle()

    expect(heard).toEqual(['first', 'second', 'third'])
  })

  it('reports its message as unhandled if it resolves to Behaviors.unhandled', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(Behaviors.receive<string>(() => Promise.resolve(Behaviors.unhandled)))

    ref.tell('strange')
    await kit.settle()

    expect(kit.unhandled.map(({ message }) => message)).toEqual(['strange'])
  })

  it('never runs concurrently with itself, even with timers and piped promises', async () => {
    await using kit = ActorTestKit.create()
    let open = 0
    let most = 0
    let handled = 0
    const ref = kit.spawn(
      Behaviors.setup<string>((context) => {
        context.timers.startTimerWithFixedDelay('tick', 'tick', 3)
        return Behaviors.receive(async (message) => {
          most = Math.max(most, ++open)
          handled++
          if (message === 'a' || message === 'b') {
            context.pipeToSelf(
              Promise.resolve(),
              () => 'piped',
              () => 'error',
            )
            for (let i = 0; i < 5; i++) await Promise.resolve()
          }
          open--
          return Behaviors.same
        })
      }),
    )

    for (let i = 0; i < 100; i++) {
      ref.tell(i % 2 === 0 ? 'a' : 'b')
      if (i % 10 === 0) await kit.clock.advance(5)
    }
    await kit.settle()

    expect(most).toBe(1)
    expect(handled).toBeGreaterThan(200)
  })

  it('fails the actor in the same way whether it throws before or after its first await', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.receive<string>(async (message) => {
          if (message === 'at once') throw new Error(message)
          await Promise.resolve()
          if (message === 'later') throw new Error(message)
          probe.ref.tell(message)
          return Behaviors.same
        }),
      ).onFailure(SupervisorStrategy.resume),
    )

    for (const message of ['at once', 'later', 'well']) ref.tell(message)

    await probe.expectMessage('well')
    expect(kit.logs.withPhrase('actor failed').map(({ fields }) => String(fields['err']))).toEqual([
      'Error: at once',
      'Error: later',
    ])
  })

  it('has its result ignored if it settles after the actor has restarted', async () => {
    await using kit = ActorTestKit.create()
    const gate = new Gate()
    const heard: string[] = []
    let starts = 0
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<string>(() => {
          const incarnation = ++starts
          return Behaviors.receive(async (message) => {
            heard.push(`${incarnation} ${message}`)
            if (message !== 'slow') return Behaviors.same
            await gate.passed
            return Behaviors.stopped
          })
        }),
      ).onFailure(SupervisorStrategy.restart()),
      'waiting',
      { handlerTimeoutMs: 10 },
    )
    ref.tell('slow')
    await kit.clock.advance(10)

    gate.open()
    await kit.settle()
    ref.tell('still here')
    await kit.settle()

    expect(heard).toEqual(['1 slow', '2 still here'])
  })

  it('fails the actor with INVALID_BEHAVIOR if it resolves to a value that is not a behavior', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<never>()
    const ref = kit.spawn(
      Behaviors.receive<string>(
        () => Promise.resolve(undefined) as unknown as Promise<Behavior<string>>,
      ),
    )

    ref.tell('x')

    await probe.expectTerminated(ref)
    expect(kit.logs.withPhrase('actor failed')[0]?.fields['err']).toMatchObject({
      code: 'INVALID_BEHAVIOR',
    })
  })

  it('leaves no timeout timer running after it succeeds, fails, or its actor stops', async () => {
    await using kit = ActorTestKit.create()
    const gate = new Gate()
    const behavior: Behavior<string> = Behaviors.receive(async (message) => {
      if (message === 'wait') await gate.passed
      if (message === 'fail') throw new Error('as told')
      return message === 'stop' ? Behaviors.stopped : Behaviors.same
    })
    const refs = ['well', 'fail', 'stop', 'wait'].map((message) => {
      const ref = kit.spawn(behavior)
      ref.tell(message)
      return ref
    })
    await kit.settle()
    expect(kit.clock.timers.size).toBe(1)

    await kit.stop(refs[3] as ActorRef<string>)

    expect(kit.clock.timers.size).toBe(0)
    gate.open()
  })

  it("does not block the actor's children, and their Terminated signals are delivered after it settles", async () => {
    await using kit = ActorTestKit.create()
    const gate = new Gate()
    const notes: string[] = []
    kit
      .spawn(
        Behaviors.receive<string>(
          async (_, context) => {
            const child = context.spawn(
              Behaviors.receive<string>((message) => {
                notes.push(`child ${message}`)
                return Behaviors.stopped
              }),
            )
            context.watch(child)
            child.tell('hello')
            await gate.passed
            notes.push('done')
            return Behaviors.same
          },
          (signal) => {
            notes.push(signal.type)
            return Behaviors.same
          },
        ),
      )
      .tell('go')
    await kit.settle()
    expect(notes).toEqual(['child hello'])

    gate.open()
    await kit.settle()

    expect(notes).toEqual(['child hello', 'done', 'Terminated'])
  })
})
