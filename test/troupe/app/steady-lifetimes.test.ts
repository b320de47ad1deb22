import { actor, defineApp, refOf } from 'troupe'
import { Behaviors } from 'troupe/actor'
import { EntityType } from 'troupe/sharding'
import { expectSteady } from 'troupe/test'
import { describe, expect, it } from 'vitest'

const DAY_MS = 86_400_000
const empty = defineApp({ name: 'shop', entities: {} })
const base = { name: 'shop' }

describe('the leak check of expectSteady, with deploys enabled', { tags: 'long' }, () => {
  const options = { nodes: 1, roundsPerDay: 1, deploy: true, allow: ['heap'] }

  it('does not report a leak for child actors that live for 90 days and then stop', async () => {
    const trial = Behaviors.setup<string>(({ timers }) => {
      timers.startSingleTimer('end', 'End', 90 * DAY_MS)
      return Behaviors.receive(() => Behaviors.stopped)
    })
    const Trials = actor('trials', () =>
      Behaviors.receive<number>((_, context) => (context.spawn(trial), Behaviors.same)),
    )
    const figures = await expectSteady(
      defineApp({ ...empty, actors: [Trials] }),
      options,
      (t, round) => refOf(t.nodes[0], Trials).tell(round),
    )
    expect(figures).toMatchObject({ 'running actors trials/*': 1 })
  })

  it('does not report a leak for sharded actors that are passivated after 60 idle days', async () => {
    const trial = EntityType.create<number>('trial', () => Behaviors.ignore)
    const figures = await expectSteady(
      defineApp({
        name: 'shop',
        entities: { trial },
        settings: { sharding: { passivateAfterMs: 60 * DAY_MS } },
      }),
      options,
      (t, round) => t.client.trial(`${round}`).tell(round),
    )
    expect(figures).toMatchObject({ 'running actors trial/*': 1 })
  })
})

it(
  'passes expectSteady with new ids in each round, and more messages than the log keeps',
  { tags: 'long', timeout: 300_000 },
  async () => {
    const visit = EntityType.create<string>('visit', () => Behaviors.ignore)
    const app = defineApp({ ...base, entities: { visit } })
    const steady = expectSteady(app, { nodes: 1 }, async (t, round) => {
      for (let i = 0; i < 200; i++) t.client.visit(`${round}-${i % 10}`).tell('click')
      await t.clock.advance('1s')
    })
    await expect(steady).resolves.toBeDefined()
  },
)
