import { record, string, uint } from '@troupe/crdt/wire'
import { localClusterSettings } from '@troupe/cluster'
import { CapturedLogs } from '@troupe/testkit'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { heartbeatProtocol } from '../../packages/cluster/src/membership/messages.ts'

const lettersOf = ({ cluster }: SimulatedNode): string =>
  cluster.state.members.map(({ node, status }) => `${node.address[0]}:${status}`).join(' ')

/** What other systems got wrong about who is a member, each by the name of its report. */
describe('membership regressions', () => {
  it('a restarted node rejoins after a partition delayed the removal of its old incarnation (akka #19274, #18368)', async () => {
    const settings = { ...localClusterSettings(), stableAfterMs: 300_000 }
    await using cluster = await TestCluster.start({ nodes: 4, settings, arbiter: false })
    const { clock, network, nodes } = cluster
    const [a, , c, d] = nodes

    for (let life = 0; life < 2; life++) {
      d.crash()
      await clock.until(() => a.cluster.state.unreachable.length === 1, '10s')
      // Nobody can be removed now: not all can agree.
      network.isolate(c, nodes)
      await d.start()
      await clock.advance('10s')
      expect(lettersOf(a)).toBe('a:Up b:Up c:Up d:Down')
      network.heal()
      await clock.until(() => cluster.isFormed(), '15s')
    }
  })

  it('a membership message in an unknown format is counted as Undecodable and logged (akka #27169)', async () => {
    const logs = new CapturedLogs()
    await using cluster = await TestCluster.start({ nodes: 2, logger: () => logs.logger })
    const [a, b] = cluster.nodes
    const nextVersion = {
      name: 'membership',
      stream: 'control',
      codec: () => record({ kind: uint(), rack: string({ maxBytes: 10 }) }),
    } as const

    a.cluster.remoting.post(b.cluster.self, nextVersion, { kind: 99, rack: 'r7' })
    await cluster.clock.advance('100ms')

    expect(b.cluster.metrics.dropped.get('Undecodable')).toBe(1)
    expect(logs.withPhrase('message could not be decoded')).toMatchObject([
      { level: 'warn', fields: { from: a.address, target: 'membership' } },
    ])
  })

  it('heartbeats forged by another node do not keep a crashed member reachable (actor-ts #562, #564, #572, #939)', async () => {
    // Who does not know its version yet joins nobody: it can only talk.
    const isStranger = (name: string): boolean => name === 'c'
    await using cluster = new TestCluster({
      arbiter: false,
      nodes: 3,
      settings: ({ name }) => ({
        ...localClusterSettings(),
        ...(isStranger(name) ? { appVersion: new Promise<string>(() => {}) } : {}),
      }),
    })
    const [a, b, c] = cluster.nodes
    await Promise.all(cluster.nodes.map((each) => each.start()))
    await cluster.clock.until(() => lettersOf(a) === 'a:Up b:Up', '10s')
    const node = b.cluster.self
    b.crash()

    for (let sequence = 0; sequence < 100; sequence++) {
      const forged = { isResponse: true, sequence, node }
      c.cluster.remoting.post(a.cluster.self, heartbeatProtocol, forged)
      await cluster.clock.advance('100ms')
      if (a.cluster.state.unreachable.length === 1) return
    }
    expect.fail('a dead node counts as alive')
  })

  it('a node with a different downing strategy cannot join, logs the difference and shuts down (actor-ts)', async () => {
    const logs = new CapturedLogs()
    await using cluster = new TestCluster({
      nodes: 2,
      settings: ({ name }) => ({
        ...localClusterSettings(),
        downing: { strategy: name === 'b' ? 'KeepOldest' : 'KeepMajority' },
      }),
      logger: () => logs.logger,
    })
    const [a, b] = cluster.nodes
    await a.start()
    await b.start()
    await cluster.clock.until(() => !b.isRunning, '10s')

    expect(lettersOf(a)).toBe('a:Up')
    const phrase =
      'join refused because settings differ from the cluster; shutting down. Align the listed settings and restart'
    expect(logs.withPhrase(phrase)).toMatchObject([
      { level: 'error', fields: { differences: expect.stringMatching(/Oldest.*Majority/) } },
    ])
  })
})
