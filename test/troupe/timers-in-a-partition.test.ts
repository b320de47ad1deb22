import { Behaviors, defineApp, EntityType } from 'troupe'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'

it.each([2, 4, 6])(
  'a handoff keeps its timers if a partition hides the backlog from the next host, %d ms into a leave',
  async (ms) => {
    let fired = 0
    const gate = EntityType.create<'Arm' | 'Ring'>('gate', () =>
      Behaviors.receive((message, { timers }) => {
        if (message === 'Arm') timers.startSingleTimer('bell', 'Ring', 30_000)
        else fired++
        return Behaviors.same
      }),
    )
    const app = defineApp({ name: 'site', entities: { gate } })
    await using t = await testApp(app, { seed: 1 })
    for (let id = 0; id < 30; id++) t.client.gate(`${id}`).tell('Arm')
    await t.clock.advance('1s')
    const left = t.nodes[1].leave()
    await t.clock.advance(ms)
    t.network.partition(['c'])
    await t.clock.advance('2s')
    t.network.heal()
    await left
    await t.clock.advance('40s')

    expect(fired).toBe(30)
  },
)
