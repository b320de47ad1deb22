import { CapturedLogs } from '@troupe/testkit'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it, vi } from 'vitest'
import { FEATURES } from '../../packages/cluster/src/links/protocol.ts'
import { changeOfferedFeatures } from './offered-features.ts'

vi.mock('../../packages/cluster/src/security/identity.ts', { spy: true })

const reasonFor = (name: string): string =>
  `upgrade ${name}:2551 to 0.12.0 first: it runs a release before 0.12, or sets disabledFeatures`

/** Creates a cluster of the nodes `a`, `b` and `c`, of which `outdated` lacks a required feature. */
function clusterWith(outdated: string, arbiter: boolean) {
  changeOfferedFeatures((name, features) =>
    name === outdated ? features - FEATURES.SpentIds : features,
  )
  const logs = new CapturedLogs()
  const cluster = new TestCluster({
    arbiter,
    logger: ({ name }) => logs.logger.child({ loggedBy: name }),
    // The outdated node forms a cluster of its own.
    ...(!arbiter && {
      seedNodes: ({ name }) =>
        Promise.resolve(name === outdated ? [] : ['a:2551', 'b:2551', 'c:2551']),
    }),
  })
  const reasons = (phrase: string, loggedBy: string): unknown[] =>
    logs
      .withPhrase(phrase)
      .flatMap(({ fields }) => (fields['loggedBy'] === loggedBy ? [fields['reason']] : []))
  return { cluster, logs, reasons }
}

async function startAndJoin(cluster: TestCluster, node: SimulatedNode): Promise<void> {
  await node.start()
  await cluster.run(node.cluster.whenUp({ timeoutMs: 120_000 }))
}

describe('a peer that lacks a required feature', () => {
  it('makes new nodes stop instead of forming a second cluster, although they are a majority of the seeds', async () => {
    const { cluster, logs } = clusterWith('c', false)
    await using _ = cluster
    const [a, b, c] = cluster.nodes
    await startAndJoin(cluster, c)

    await Promise.all([a.start(), b.start()])
    const joined = cluster.run(a.cluster.whenUp({ timeoutMs: 120_000 }))

    await expect(joined).rejects.toThrow(reasonFor('c'))
    await cluster.clock.advance('2m')
    expect([a.isRunning, b.isRunning, c.isRunning]).toEqual([false, false, true])
    expect(logs.withPhrase('starting a new cluster')).toHaveLength(1)
    expect(logs.matching({ pattern: /^cannot join because a seed or member/ })).toMatchObject([
      { level: 'error', fields: { peer: 'c:2551' } },
      { level: 'error', fields: { peer: 'c:2551' } },
    ])
  })

  it('makes a new node stop that has joined through another member, and is not downed', async () => {
    // `a` links to `b` before that turns outdated, as a node on 0.12.0 could at any time.
    let isOutdated = false
    changeOfferedFeatures((name, features) =>
      name === 'b' && isOutdated ? features - FEATURES.SpentIds : features,
    )
    await using cluster = new TestCluster({ seedNodes: async () => ['a:2551'] })
    const [a, b, c] = cluster.nodes
    for (const node of [a, b]) await startAndJoin(cluster, node)
    await cluster.clock.advance('5s')
    isOutdated = true

    await c.start()
    const { cluster: newcomer } = c
    await cluster.clock.advance('5s')
    expect(newcomer.isShutDown).toBe(true)
    await cluster.clock.advance('2m')
    expect(cluster.isFormed(['a', 'b'])).toBe(true)
  })

  it('is not inferred from a close reason, which proves nothing', async () => {
    await using cluster = new TestCluster({ nodes: 1, seedNodes: async () => ['x:2551'] })
    const [a] = cluster.nodes
    await a.start()
    const { network } = a.system.platform
    const connect = network!.connect.bind(network)
    network!.connect = (host, port, handlers) =>
      connect(host, port, { ...handlers, onClose: () => handlers.onClose(reasonFor('x')) })
    await cluster.clock.advance('1m')

    expect(a.cluster.remoting.failureOf('x:2551')).toBe(reasonFor('x'))
    expect(a.cluster.isShutDown).toBe(false)
  })

  it('stays in the roster, and makes a new node on its store stop', async () => {
    const { cluster, reasons } = clusterWith('a', true)
    await using _ = cluster
    const [a, b] = cluster.nodes
    await startAndJoin(cluster, a)

    await expect(startAndJoin(cluster, b)).rejects.toThrow(reasonFor('a'))

    await cluster.clock.advance('1m')
    expect(reasons('link not opened', 'b')).toEqual([reasonFor('a')])
    expect(b.isRunning).toBe(false)
    expect(a.cluster.state.members).toMatchObject([{ node: a.cluster.self, status: 'Up' }])
  })

  it('cannot join, and both nodes log why', async () => {
    const { cluster, reasons } = clusterWith('b', true)
    await using _ = cluster
    const [a, b] = cluster.nodes
    await startAndJoin(cluster, a)

    await expect(startAndJoin(cluster, b)).rejects.toThrow(reasonFor('b'))

    expect(reasons('link refused', 'a')).toContain(reasonFor('b'))
    expect(reasons('link not opened', 'b')).toEqual([reasonFor('b')])
    expect(a.cluster.state.members).toMatchObject([{ node: a.cluster.self, status: 'Up' }])
  })
})
