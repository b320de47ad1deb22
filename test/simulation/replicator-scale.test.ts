import { DistributedData, GCounterKey } from '@troupe/replicator'
import { TestCluster } from '@troupe/testkit/cluster'
import { expect, it } from 'vitest'

/** `npm run acceptance -- newcomer` has a hundred thousand. */
const KEYS = Number(process.env['TROUPE_REPLICATED_KEYS'] ?? 1_000)

it(`a node that joins four other nodes receives ${KEYS} replicated keys within a minute`, async () => {
  await using cluster = await TestCluster.start({
    nodes: 5,
    start: (node) => DistributedData.start(node.system),
  })
  const [first, , , , last] = cluster.nodes
  const data = DistributedData.get(first.system)
  for (let i = 0; i < KEYS; i++) {
    void data.update(GCounterKey.create(`site-${i}`), (counter) => counter.increment(i + 1))
    if (i % 1_000 === 0) await cluster.clock.advance(10)
  }
  await cluster.clock.until(
    () =>
      cluster.nodes.every((node) => DistributedData.get(node.system).digest() === data.digest()),
    '60s',
  )
  await last.restart()
  await cluster.form()
  const newcomer = DistributedData.get(last.system)
  const memberAt = cluster.clock.now
  await cluster.clock.until(() => newcomer.isComplete, '60s')

  expect(cluster.clock.now - memberAt).toBeLessThan(60_000)
  expect(newcomer.digest()).toBe(data.digest())
  expect(newcomer.metrics).toMatchObject({ keys: KEYS })
  // One member sent it all, and the others next to nothing.
  expect(newcomer.metrics.deltasReceived).toBeLessThan(KEYS * 1.1)
}, 1_500_000)
