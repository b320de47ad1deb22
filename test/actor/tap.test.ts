import {
  type ActorRef,
  ActorSystem,
  type Behavior,
  Behaviors,
  type DeadLetter,
  DeadLetterEvents,
  type Observer,
  SupervisorStrategy,
} from '@troupe/actor'
import { CapturedLogs, manualPlatform } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// Serialization check mode, and what an observer must not change.

function systemWith(options: {
  readonly observer?: Observer
  readonly messageCheck?: (message: unknown) => unknown
}) {
  const platform = manualPlatform()
  const logs = new CapturedLogs()
  const heard: unknown[] = []
  const guardian: Behavior<unknown> = Behaviors.receive((message) => {
    heard.push(message)
    return Behaviors.same
  })
  const system = ActorSystem.create(guardian, 'sys', {
    platform,
    logger: logs.logger,
    ...options,
  })
  return {
    system: system as ActorSystem<unknown>,
    heard,
    logs,
    clock: platform.clock,
    [Symbol.asyncDispose]: async () => {
      const end = system.terminate()
      await platform.clock.advance('1m')
      await end
    },
  }
}

const handling: Observer = { handling: (_message, _recipient, _carried, handle) => handle() }

describe('a message in a system with an Observer', () => {
  it('becomes a dead letter if it is undefined, as it does without an observer', async () => {
    await using f = systemWith({ observer: handling })

    f.system.tell(undefined)
    f.system.tell(null)
    await f.clock.settle()

    expect(f.heard).toEqual([null])
    expect(f.system.deadLetters.counts.get('UndefinedMessage')).toBe(1)
  })

  it('is counted once as processed', async () => {
    await using f = systemWith({ observer: handling })
    const before = f.system.metrics.messagesProcessed

    for (let i = 0; i < 10; i++) f.system.tell(i)
    await f.clock.settle()

    expect(f.heard).toHaveLength(10)
    expect(f.system.metrics.messagesProcessed - before).toBe(10)
  })
})

describe('a message in a system with messageCheck', () => {
  const check = (message: unknown): unknown => {
    if (message === 'unspeakable') throw new Error('no codec for this')
    return message === 'nothing' ? undefined : message
  }

  it('is replaced by the value that messageCheck returns', async () => {
    await using f = systemWith({ messageCheck: (message) => `checked ${String(message)}` })

    f.system.tell('a')
    await f.clock.settle()

    expect(f.heard).toEqual(['checked a'])
  })

  it('becomes a NotSerializable dead letter if messageCheck throws, and later messages are delivered', async () => {
    await using f = systemWith({ messageCheck: check })

    for (const message of ['a', 'unspeakable', 'b']) f.system.tell(message)
    await f.clock.settle()

    expect(f.heard).toEqual(['a', 'b'])
    expect([...f.system.deadLetters.counts]).toEqual([['NotSerializable', 1]])
    expect(f.logs.withPhrase('message is not serializable')).toHaveLength(1)
  })

  it('becomes a NotSerializable dead letter if messageCheck returns undefined', async () => {
    await using f = systemWith({ messageCheck: check })

    f.system.tell('nothing')
    await f.clock.settle()

    expect(f.heard).toEqual([])
    expect([...f.system.deadLetters.counts]).toEqual([['NotSerializable', 1]])
  })

  it('is also checked if it is a reply, and the ask times out if that check fails (Effect #6972)', async () => {
    await using f = systemWith({ messageCheck: check })
    const answering = f.system.systemActorOf(
      Behaviors.receive<ActorRef<string>>((replyTo) => {
        replyTo.tell('unspeakable')
        return Behaviors.same
      }),
      'answering',
    )

    const outcome = answering
      .ask<string>((replyTo) => replyTo, { timeoutMs: 100 })
      .catch((error: { code: string }) => error.code)
    await f.clock.advance(100)

    expect(await outcome).toBe('ASK_TIMED_OUT')
    expect([...f.system.deadLetters.counts]).toEqual([['NotSerializable', 1]])
    expect(f.system.metrics.failures).toBe(0)
  })
})

describe('an event stream event in a system with messageCheck', () => {
  it('bypasses messageCheck, so subscribers also receive dead letters whose message is not serializable', async () => {
    const noFunctions = (message: unknown): unknown => {
      if (Object.values(message as object).some((each) => typeof each === 'function')) {
        throw new Error('no codec for functions')
      }
      return structuredClone(message)
    }
    await using f = systemWith({ messageCheck: noFunctions })
    const heard: [by: string, message: unknown][] = []
    const looking: Behavior<DeadLetter> = Behaviors.setup((context) => {
      const adapter = context.messageAdapter((letter: DeadLetter) => {
        heard.push(['adapter', letter.message])
        return letter
      })
      context.system.eventStream.subscribe(DeadLetterEvents, context.self)
      context.system.eventStream.subscribe(DeadLetterEvents, adapter)
      return Behaviors.receive(({ message }) => {
        heard.push(['actor', message])
        return Behaviors.same
      })
    })
    const core = f.system as unknown as {
      userActorOf(behavior: Behavior<never>, name: string): void
    }
    core.userActorOf(looking, 'looking')
    await f.clock.settle()

    const unspeakable = { call: () => 1 }
    f.system.tell(unspeakable)
    await f.clock.settle()

    expect(heard).toEqual([
      ['actor', unspeakable],
      ['adapter', unspeakable],
      ['actor', unspeakable],
    ])
    expect([...f.system.deadLetters.counts]).toEqual([['NotSerializable', 1]])
  })
})

describe('an observer that throws', () => {
  it('is logged, and does not prevent an actor from starting, restarting or stopping', async () => {
    const broken = (): never => {
      throw new Error('cannot look at this')
    }
    await using f = systemWith({ observer: { started: broken, failed: broken, stopped: broken } })
    const notes: string[] = []
    const ref = f.system.systemActorOf(
      Behaviors.supervise(
        Behaviors.receive<string>(
          (message) => {
            if (message === 'fail') throw new Error('as told')
            notes.push(message)
            return message === 'stop' ? Behaviors.stopped : Behaviors.same
          },
          (signal) => {
            notes.push(signal.type)
            return Behaviors.same
          },
        ),
      ).onFailure(SupervisorStrategy.restart()),
      'observed',
    )
    const watching = f.system.systemActorOf(
      Behaviors.setup<never>((context) => {
        context.watch(ref)
        return Behaviors.receiveSignal((signal) => {
          notes.push(`watcher ${signal.type}`)
          return Behaviors.same
        })
      }),
      'watching',
    )
    await f.clock.settle()

    for (const message of ['fail', 'hello', 'stop']) ref.tell(message)
    await f.clock.settle()

    expect(notes).toEqual(['PreRestart', 'hello', 'stop', 'PostStop', 'watcher Terminated'])
    expect(watching.path).toBe('/system/watching')
    expect(f.logs.withPhrase('observer failed').length).toBeGreaterThanOrEqual(4)
  })
})
