import {
  type ActorRef,
  ActorSystem,
  type Behavior,
  Behaviors,
  type Observer,
  SupervisorStrategy,
} from '@troupe/actor'
import { SystemMessage, internal } from '@troupe/actor/spi'
import { CapturedLogs, manualPlatform } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

/** A system with an observer, and what that has seen of the actors under /system/t. */
function fixture(observer: Observer) {
  const platform = manualPlatform()
  const logs = new CapturedLogs()
  const system = ActorSystem.create(Behaviors.empty, 'sys', {
    platform,
    logger: logs.logger,
    observer,
  })
  let started = 0
  const spawn = <M>(behavior: Behavior<M>): ActorRef<M> =>
    system.systemActorOf(behavior, `t${++started}`)
  return {
    system,
    logs,
    clock: platform.clock,
    spawn,
    settle: () => platform.clock.settle(),
    stop: (ref: ActorRef<never>) => internal(ref).tellSystem(new SystemMessage('Stop')),
    [Symbol.asyncDispose]: () => system.terminate(),
  }
}

/** Numbers each message when it is told, and notes what is handled with which number. */
function numbering() {
  const handled: string[] = []
  let told = 0
  const observer: Observer = {
    told: () => ++told,
    handling(message, recipient, carried, handle) {
      if (recipient.path.startsWith('/system/t')) {
        handled.push(`${carried === undefined ? '-' : '#'} ${String(message)}`)
      }
      return handle()
    },
  }
  return { observer, handled, count: () => told }
}

describe('an Observer', () => {
  it("has its told() hook called for each sent message, and that hook's return value is passed to its handling() hook", async () => {
    const seen: unknown[] = []
    await using f = fixture({
      told(message, recipient) {
        seen.push(['told', message, recipient.path])
        return `carried with ${String(message)}`
      },
      handling(message, recipient, carried, handle) {
        seen.push(['handling', message, recipient.path, carried])
        const next = handle()
        seen.push(['handled', message])
        return next
      },
    })
    const ref = f.spawn(Behaviors.receive<string>(() => Behaviors.same))

    ref.tell('a')
    ref.tell('b')
    await f.settle()

    expect(seen).toEqual([
      ['told', 'a', '/system/t1'],
      ['told', 'b', '/system/t1'],
      ['handling', 'a', '/system/t1', 'carried with a'],
      ['handled', 'a'],
      ['handling', 'b', '/system/t1', 'carried with b'],
      ['handled', 'b'],
    ])
  })

  it('works if it implements only the told() hook', async () => {
    const told: unknown[] = []
    await using f = fixture({ told: (message) => void told.push(message) })
    const heard: string[] = []
    const ref = f.spawn(
      Behaviors.receive<string>((message) => {
        heard.push(message)
        return Behaviors.same
      }),
    )

    ref.tell('a')
    await f.settle()

    expect(told).toEqual(['a'])
    expect(heard).toEqual(['a'])
  })

  it('also wraps the handling of messages from timers, adapters, pipeToSelf and the stash', async () => {
    const { observer, handled } = numbering()
    await using f = fixture(observer)
    const ref = f.spawn(
      Behaviors.setup<string>((context) => {
        const adapter = context.messageAdapter<number>((number) => `adapted ${number}`)
        const stash = context.stash(5)
        return Behaviors.receive((message) => {
          switch (message) {
            case 'begin':
              context.timers.startSingleTimer('key', 'timer', 100)
              adapter.tell(1)
              context.pipeToSelf(Promise.resolve('value'), (value) => value, String)
              break
            case 'aside 1':
            case 'aside 2':
              if (stash.isFull) break
              stash.stash(`back: ${message}`)
              break
            case 'open':
              return stash.unstashAll(Behaviors.same)
          }
          return Behaviors.same
        })
      }),
    )

    for (const message of ['begin', 'aside 1', 'aside 2', 'open', 'after']) ref.tell(message)
    await f.clock.advance('1s')

    expect(handled).toEqual([
      '# begin',
      '# aside 1',
      '# aside 2',
      '# open',
      '# back: aside 1',
      '# back: aside 2',
      '# after',
      '# adapted 1',
      '# value',
      '- timer',
    ])
  })

  it('also wraps the handling of a watchWith message', async () => {
    const { observer, handled } = numbering()
    await using f = fixture(observer)
    const watched = f.spawn(Behaviors.receive<'end'>(() => Behaviors.stopped))
    f.spawn(
      Behaviors.setup<'gone'>((context) => {
        context.watchWith(watched, 'gone')
        return Behaviors.receive(() => Behaviors.same)
      }),
    )

    watched.tell('end')
    await f.settle()

    expect(handled).toEqual(['# end', '- gone'])
  })

  it('does not change how stashed messages are inspected, mapped or turned into dead letters', async () => {
    const { observer, handled } = numbering()
    await using f = fixture(observer)
    const seen: unknown[] = []
    const ref = f.spawn(
      Behaviors.setup<string>((context) => {
        const stash = context.stash(5)
        return Behaviors.receive((message) => {
          if (message !== 'open') {
            if (!message.startsWith('!')) stash.stash(message)
            return Behaviors.same
          }
          stash.forEach((each) => seen.push(each))
          seen.push(
            stash.head(),
            stash.contains('b'),
            stash.exists((each) => each === 'c'),
          )
          return stash.unstash(2, Behaviors.same, (each) => `!${each}`)
        })
      }),
    )

    for (const message of ['a', 'b', 'c', 'open']) ref.tell(message)
    await f.settle()
    f.stop(ref)
    await f.settle()

    expect(seen).toEqual(['a', 'b', 'c', 'a', true, true])
    expect(handled.slice(-2)).toEqual(['# !a', '# !b'])
    expect([...f.system.deadLetters.counts]).toEqual([['ActorStopped', 1]])
  })

  it('does not cause messages or dead letters to be counted twice', async () => {
    const { observer, count } = numbering()
    await using f = fixture(observer)
    const processed = f.system.metrics.messagesProcessed
    const ref = f.spawn(
      Behaviors.receive<string>((message) =>
        message === 'stop' ? Behaviors.stopped : Behaviors.same,
      ),
    )

    for (const message of ['a', 'b', 'stop', 'c', 'd']) ref.tell(message)
    await f.settle()
    ref.tell('e')

    expect(count()).toBe(6)
    expect(f.system.metrics.messagesProcessed - processed).toBe(3)
    expect(f.system.deadLetters.total).toBe(3)
  })

  it('sees the promise that an async handler returns, and the error that a handler throws', async () => {
    const seen: unknown[] = []
    await using f = fixture({
      handling(message, _recipient, _carried, handle) {
        try {
          const next = handle()
          seen.push([message, next instanceof Promise])
          return next
        } catch (error) {
          seen.push([message, (error as Error).message])
          throw error
        }
      },
    })
    const behavior = Behaviors.receive<string>((message) => {
      if (message === 'fail') throw new Error('as planned')
      return message === 'async' ? Promise.resolve(Behaviors.same) : Behaviors.same
    })
    const ref = f.spawn(Behaviors.supervise(behavior).onFailure(SupervisorStrategy.resume))

    for (const message of ['sync', 'async', 'fail', 'sync']) ref.tell(message)
    await f.settle()

    expect(seen).toEqual([
      ['sync', false],
      ['async', true],
      ['fail', 'as planned'],
      ['sync', false],
    ])
  })

  it('is notified when actors start, fail and stop', async () => {
    const seen: string[] = []
    const note = (what: string, ref: ActorRef<never>): void => {
      if (ref.path.startsWith('/system/t')) seen.push(`${what} ${ref.path}`)
    }
    await using f = fixture({
      started: (ref) => note('started', ref),
      stopped: (ref) => note('stopped', ref),
      failed: (ref, cause, decision) => note(`${decision} after ${(cause as Error).message}:`, ref),
    })
    const failing = Behaviors.receive<string>((message) => {
      throw new Error(message)
    })
    const ref = f.spawn(
      Behaviors.supervise(failing).onFailure(SupervisorStrategy.restart({ limit: 1 })),
    )

    ref.tell('one')
    ref.tell('two')
    await f.settle()

    expect(seen).toEqual([
      'started /system/t1',
      'Restart after one: /system/t1',
      'Stop after two: /system/t1',
      'stopped /system/t1',
    ])
  })

  it('does not prevent a message from being sent and handled if its told() hook throws, and the error is logged', async () => {
    await using f = fixture({
      told: () => {
        throw new Error('bad observer')
      },
      handling: (_message, _recipient, _carried, handle) => handle(),
    })
    const heard: string[] = []
    const ref = f.spawn(
      Behaviors.receive<string>((message) => {
        heard.push(message)
        return Behaviors.same
      }),
    )

    expect(() => ref.tell('a')).not.toThrow()
    await f.settle()

    expect(heard).toEqual(['a'])
    expect(f.logs.withPhrase('observer failed')[0]?.fields).toMatchObject({
      actor: '/system/t1',
      err: { message: 'bad observer' },
    })
  })

  it("fails the actor with INVALID_BEHAVIOR if its handling() hook does not call the actor's handler", async () => {
    await using f = fixture({ handling: () => undefined })
    const ref = f.spawn(Behaviors.receive<string>(() => Behaviors.same))

    ref.tell('a')
    await f.settle()

    expect(f.logs.withPhrase('actor failed')[0]?.fields['err']).toMatchObject({
      code: 'INVALID_BEHAVIOR',
    })
  })
})
