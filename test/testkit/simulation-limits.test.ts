import { Behaviors } from '@troupe/actor'
import { runSimulation } from '@troupe/testkit/simulator'
import { expect, it } from 'vitest'

it('a simulation that exceeds virtualTimeMax fails with NEVER_SETTLES and names that option', async () => {
  const options = { nodes: 1, virtualTimeMax: '1m' } as const
  const { error } = await runSimulation(1, options, ({ clock }) => clock.advance('2m'))
  expect(error).toMatchObject({
    code: 'NEVER_SETTLES',
    message: expect.stringContaining('virtualTimeMax (60000 ms)'),
  })
})

it('an ask in a simulation still times out when the start of its timer is deferred, as it is in production', async () => {
  const { error } = await runSimulation(1, { nodes: 1 }, async ({ nodes: [{ system }], clock }) => {
    const silent = system.systemActorOf(
      Behaviors.receive(() => Behaviors.same),
      'silent',
    )
    const timersStarted: number[] = []
    await clock.advance(333)
    for (let i = 0; i < 2; i++) {
      const before = system.platform.timers.running().length
      const reply = silent.ask(() => 'ping', { timeoutMs: 0.1 })
      timersStarted.push(system.platform.timers.running().length - before)
      await expect(reply).rejects.toMatchObject({ code: 'ASK_TIMED_OUT' })
    }
    expect(timersStarted).toContain(0)
  })
  expect(error).toBeUndefined()
})
