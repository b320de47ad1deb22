import { type Behavior, Behaviors } from 'troupe/actor'
import { ClusterSingleton, type SingletonOptions } from 'troupe/cluster'
import { TestCluster } from 'troupe/testkit/cluster'
import { expect, it } from 'vitest'

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

/** The singleton runs on the first of two nodes, and `ref` belongs to the second. */
async function started<M>(behavior: () => Behavior<M>, more: Partial<SingletonOptions<M>> = {}) {
  const options = { name: 'office', behavior, ...more }
  const t = await TestCluster.start({
    nodes: 2,
    virtualGlobals: true,
    start: ({ system }) => void ClusterSingleton.get(system).init(options),
  })
  await t.clock.advance('2s')
  const ref = ClusterSingleton.get(t.nodes[1].system).init(options)
  return { t, ref, [Symbol.asyncDispose]: () => t[Symbol.asyncDispose]() }
}

it('a singleton that polls endlessly with pipeToSelf stops within eight seconds when its node leaves', async () => {
  let hasStopped = false
  await using office = await started(() =>
    Behaviors.setup<'Batch'>((context) => {
      const batch = () => 'Batch' as const
      const poll = () => (context.pipeToSelf(sleep(8_000), batch, batch), Behaviors.same)
      poll()
      return Behaviors.receive(poll, () => ((hasStopped = true), Behaviors.same))
    }),
  )
  const stopping = office.t.nodes[0].stop()
  // The members take about 2 s to agree that the node leaves.
  await office.t.clock.advance('8s')
  const isInTime = hasStopped
  await stopping
  expect(isInTime).toBe(true)
})

it("a node buffers at most 1,000 messages for a singleton while no member has the singleton's role", async () => {
  await using office = await started(() => Behaviors.empty as Behavior<number>, { role: 'clerk' })
  const { counts } = office.t.nodes[1].system.deadLetters
  for (let n = 0; n < 1_500; n++) {
    office.ref.tell(n)
    if (n % 30 === 0) await office.t.clock.advance('1s')
  }
  await office.t.clock.advance(10)
  expect(counts.get('SingletonBufferFull')).toBe(500)
})
