import { Behaviors } from '@troupe/actor'
import { registerActorMetrics } from '@troupe/actor/prometheus'
import { ActorTestKit } from '@troupe/testkit'
import { Registry } from 'prom-client'
import { expect, it } from 'vitest'
import { sleep } from './sleep.ts'

/** An actor that handles `perStep` messages every `stepMs`. */
function fixture(perStep: number, stepMs = 1_000) {
  const kit = ActorTestKit.create()
  const registry = new Registry()
  registerActorMetrics(registry, kit.system)
  let handled = 0
  const slow = Behaviors.receive<string>(() =>
    ++handled % perStep === 0
      ? sleep(kit.system, stepMs).then(() => Behaviors.same)
      : Behaviors.same,
  )
  const ref = kit.spawn(slow, 'slow')
  return {
    stop: () => kit.stop(ref),
    load: async (rate: number, steps: number) => {
      for (let step = 0; step < steps; step++) {
        for (let i = 0; i < rate; i++) ref.tell('work')
        await kit.clock.advance(stepMs)
      }
    },
    warnings: () => kit.logs.matching({ pattern: /standing backlog/ }).map(({ fields }) => fields),
    gauge: async () =>
      (await registry.getSingleMetric('troupe_mailbox_backlogs')!.get()).values[0]?.value,
  }
}

it('a persistent mailbox backlog is logged every five minutes, and counted in a gauge until it drains', async () => {
  const { load, warnings, gauge } = fixture(10)
  await load(30, 30)
  expect([warnings(), await gauge()]).toEqual([[], 0])
  await load(10, 270)
  expect([warnings(), await gauge()]).toMatchObject([
    [{ actor: '/user/slow', handledPerSecond: 10 }],
    1,
  ])
  await load(10, 60)
  await load(0, 25)
  expect([warnings().length, await gauge()]).toEqual([2, 0])
})

it('the mailbox backlog gauge drops to zero when the backlogged actor stops', async () => {
  const { load, stop, gauge } = fixture(10)
  await load(30, 60)
  await stop()
  expect(await gauge()).toBe(0)
})

it.each([
  { name: 'a burst that drains for minutes', perStep: 10, burst: 2_000, rate: 5 },
  { name: 'a long mailbox with short waits', perStep: 100, burst: 500, rate: 100, stepMs: 100 },
  { name: 'a short mailbox', perStep: 10, burst: 60, rate: 10 },
])(
  'no mailbox backlog warning is logged for $name',
  async ({ perStep, burst, rate, stepMs = 1_000 }) => {
    const { load, warnings } = fixture(perStep, stepMs)
    await load(burst, 1)
    await load(rate, 60_000 / stepMs)
    expect(warnings()).toEqual([])
  },
)
