import { Behaviors } from 'troupe/actor'
import { TestCluster } from 'troupe/testkit/cluster'
import { expect, it } from 'vitest'

it(
  'fishForMessage fails within about two virtual hours, even if ignored messages keep arriving every second',
  { tags: ['long'] },
  async () => {
    await using t = await TestCluster.start({ nodes: 1 })
    const probe = t.createProbe<'Progress'>()
    const job = Behaviors.setup<'Tick'>(({ timers }) => {
      timers.startTimerWithFixedDelay('tick', 'Tick', 1_000)
      return Behaviors.receive(() => (probe.ref.tell('Progress'), Behaviors.same))
    })
    t.nodes[0].system.systemActorOf(job, 'job')
    const fishing = probe.fishForMessage(() => (t.clock.now > 7_300_000 ? 'Complete' : 'Ignore'))
    await expect(fishing).rejects.toMatchObject({ code: 'EXPECTATION_FAILED' })
  },
)
