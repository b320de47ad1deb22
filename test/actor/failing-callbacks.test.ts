// An uncaught exception or unhandled rejection in any of these fails the test run.
import { Behaviors, CircuitBreaker, eventKind, type Logger } from '@troupe/actor'
import { expect, it, onTestFinished, vi } from 'vitest'
import { realSystem } from './real-system.ts'

const throws = (): never => {
  throw new Error('broken')
}
const rejects = (() => Promise.reject(new Error('broken'))) as () => never
const BOTH = [
  ['throws', throws],
  ['rejects', rejects],
] as const

it.each(BOTH)(
  'a logger that %s causes one process warning, and does not break circuit breakers or shutdown',
  async (_, broken) => {
    const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warning.mockRestore())
    const logger: Logger = {
      trace: broken,
      debug: broken,
      info: broken,
      warn: broken,
      error: broken,
      child: throws,
    }
    const { system } = realSystem({ logger: Object.freeze(logger) })
    const breaker = new CircuitBreaker(system, 'db', {
      maxFailures: 1,
      callTimeoutMs: 1,
      resetTimeoutMs: 1,
    })
    await expect(breaker.call(() => new Promise(() => {}))).rejects.toMatchObject({
      code: 'CIRCUIT_CALL_TIMED_OUT',
    })
    system.log.child({}).info({}, 'lost')
    system.coordinatedShutdown.addTask('service-stop', 'fails', () =>
      Promise.reject(Object.create(null)),
    )
    await system.terminate()
    expect(warning).toHaveBeenCalledOnce()
  },
)

it.each(BOTH)(
  'the error of a user callback (observer, setup, signal handler, priority function or event filter) is logged when the callback %s',
  async (_, broken) => {
    const { system, logs } = realSystem({
      observer: { told: broken, started: broken, stopped: broken, failed: broken },
    })
    system.systemActorOf(Behaviors.setup(broken), 'setup')
    const ref = system.systemActorOf(
      Behaviors.receive((_message, context) => {
        context.scheduleOnce(0, { tell: throws } as never, 'later')
        return Behaviors.stopped
      }, broken),
      'signal',
      { priority: broken },
    )
    const kind = eventKind<unknown>('event')
    system.eventStream.subscribe(kind, ref, broken)
    system.eventStream.publish(kind, {})
    ref.tell('one')
    ref.tell('two')
    await expect
      .poll(() => logs.records.map(({ phrase }) => phrase), { timeout: 50_000 })
      .toEqual(
        expect.arrayContaining([
          'observer failed',
          'actor failed',
          'signal handler failed',
          'priority failed',
          'event not delivered: the subscriber or its filter threw',
          'scheduled message not sent: tell of its target threw',
        ]),
      )
  },
)
