import { ActorSystem, Behaviors, nodePlatform, type Random } from '@troupe/actor'
import { Cluster } from '@troupe/cluster'
import { CapturedLogs } from '@troupe/testkit'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { expect, it } from 'vitest'

/** Draws the uid that somebody else has drawn, as the copy of a machine does that was started before. */
function copied(random: Random, uid: string): Random {
  return {
    next: () => random.next(),
    below: (bound) => random.below(bound),
    bytes: (count) => random.bytes(count),
    id: () => uid,
    fork: (purpose) => random.fork(purpose),
  }
}

/** A process on the machine `at` with the uid of the one on `original`. */
function copyOf(
  { nodes, world }: TestCluster,
  original: SimulatedNode,
  at: SimulatedNode,
  { logger }: CapturedLogs,
) {
  const { uid, name } = original.system
  const { clock, timers, random, executor, disk, network } = world.platformFor(at, 2)
  const platform = { clock, timers, random: copied(random, uid), executor, disk, network }
  const system = ActorSystem.create(Behaviors.empty, name, { platform, logger })
  const { seeds } = nodes[0].cluster.settings
  const settings = { host: at.name, port: 2551, seeds, secret: SECRET }
  return { system, started: Cluster.start(system, settings) }
}

it('a joining node with a duplicate uid is rejected with a logged error, and terminates (akka #32161)', async () => {
  const logs = new CapturedLogs()
  await using cluster = new TestCluster({ nodes: 3, logger: () => logs.logger, arbiter: false })
  const [a, b, c] = cluster.nodes
  await Promise.all([a.start(), b.start()])
  await cluster.clock.until(() => a.cluster.state.members.length === 2)

  const { system, started } = copyOf(cluster, b, c, logs)
  const joining = cluster.run(started.then((copy) => copy.whenUp({ timeoutMs: 10_000 })))

  await expect(joining).rejects.toThrow(`its uid is that of ${b.address}`)
  expect(a.cluster.state.members).toHaveLength(2)
  const refusals = [a, b].flatMap((node) => node.cluster.metrics.dropped.get('UidTaken') ?? [])
  expect(refusals).toEqual([1])
  expect(
    logs.withPhrase('refused a joining node with a duplicate uid. Restart that process'),
  ).toMatchObject([{ level: 'error', fields: { node: c.address, owner: b.address } }])
  await cluster.run(system.whenTerminated)
})

it('a second process with the address and uid of a running member cannot join, and logs that its links keep being replaced', async () => {
  await using cluster = await TestCluster.start({ nodes: 3, arbiter: false })
  const [a, , c] = cluster.nodes
  const logs = new CapturedLogs()
  const { started } = copyOf(cluster, c, c, logs)
  const copy = await cluster.run(started)

  await cluster.clock.advance('60s')

  expect(copy.state.members).toEqual([])
  expect(cluster.isFormed()).toBe(true)
  expect(a.cluster.metrics.linksAccepted).toBeGreaterThan(60)
  const closed = logs.withPhrase('link closed').map(({ fields }) => fields['reason'])
  expect(closed).toContain('the peer has opened another link for the same stream')
})

it('node uids are distinct random strings of 21 characters (akka #32168)', () => {
  const { random } = nodePlatform()
  const uids = Array.from({ length: 1_000 }, () => random.id())

  expect(new Set(uids).size).toBe(1_000)
  for (const uid of uids) expect(uid).toMatch(/^[\w-]{21}$/)
})

const SECRET = 'the secret of simulated clusters'
