import { actor, defineApp } from 'troupe'
import { Behaviors, type Logger, SupervisorStrategy } from 'troupe/actor'
import { LWWRegisterKey, Replicate } from 'troupe/replicator'
import { testApp } from 'troupe/test'
import { expect, it, onTestFinished } from 'vitest'

const Rules = LWWRegisterKey.create<string>('rules')
const logger: Logger = {
  trace() {},
  debug() {},
  info() {},
  warn() {},
  error() {},
  child: () => logger,
}

it.each([
  ['the default', '60s', undefined],
  ['a custom backoff', '1s', SupervisorStrategy.restartWithBackoff({ minMs: 50, maxMs: 500 })],
] as const)(
  'a subscriber that throws on a replicated value receives the value again after recovering (supervision: %s; within %s)',
  async (_, within, strategy) => {
    let [isDown, applied] = [true, '']
    const Pricer = actor<{ value: { value?: string } }>('pricer', ({ data }) => {
      const pricer = Behaviors.setup<{ value: { value?: string } }>(({ self }) => {
        data.replicator.tell(Replicate.subscribe(Rules, self as never))
        return Behaviors.receive(({ value }) => {
          if (isDown) throw new Error('the price service is down')
          applied = value.value ?? ''
          return Behaviors.same
        })
      })
      return strategy ? Behaviors.supervise(pricer).onFailure(strategy) : pricer
    })
    const app = defineApp({ name: 'shop', entities: {}, actors: [Pricer] })
    const t = await testApp(app, { nodes: 1, strict: false, logger })
    onTestFinished(() => t.stop())
    await t.run(t.nodes[0].data.update(Rules, (rules) => rules.set('sale')))
    await t.clock.advance('25s')
    isDown = false
    await t.clock.advance(within)

    expect(applied).toBe('sale')
  },
)
