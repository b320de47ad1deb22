import { bootstrapSeeds, Discovery, dnsDiscovery, type NameServers } from '@troupe/cluster'
import { TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { oldestFirst } from './ages.ts'

const absent = (): Promise<never> =>
  Promise.reject(Object.assign(new Error('queryA ENOTFOUND'), { code: 'ENOTFOUND' }))

const servers: NameServers = {
  resolve4: (name) =>
    name === 'nodes.local' ? Promise.resolve(['10.0.0.2', '10.0.0.1']) : absent(),
  resolve6: () => absent(),
  resolveSrv: (name) =>
    name === '_troupe._tcp.nodes.local'
      ? Promise.resolve([{ name: 'n1.nodes.local', port: 2551 }])
      : absent(),
}

describe('discovery by DNS (DnsServiceDiscoverySpec)', () => {
  it('combines the A records of a headless service with the configured port', async () => {
    const found = await dnsDiscovery({ name: 'nodes.local', port: 2551, servers }).lookup()
    expect(found).toEqual(['10.0.0.2:2551', '10.0.0.1:2551'])
  })

  it('takes host names and ports from SRV records', async () => {
    const found = await dnsDiscovery({ name: '_troupe._tcp.nodes.local', servers }).lookup()
    expect(found).toEqual(['n1.nodes.local:2551'])
  })

  it('returns no addresses for an unknown name, and rejects if the name server fails', async () => {
    expect(await dnsDiscovery({ name: 'nobody', port: 1, servers }).lookup()).toEqual([])
    const broken = { ...servers, resolve4: () => Promise.reject(new Error('SERVFAIL')) }
    const lookup = dnsDiscovery({ name: 'nodes.local', port: 1, servers: broken }).lookup()
    await expect(lookup).rejects.toThrow('SERVFAIL')
  })
})

describe('nodes that get their seeds from discovery (ClusterBootstrapIntegrationSpec)', () => {
  /** Each is found from a moment after its start on, in an order of its own, and lookups fail at times. */
  function discovered(seed: number) {
    const found = new Set<string>()
    let lookups = 0
    const cluster = new TestCluster({
      nodes: 5,
      seed,
      seedNodes: (node) => {
        found.add(node.address)
        const random = cluster.random(`order ${node.name} ${node.incarnation}`)
        const discovery: Discovery = {
          lookup: () => {
            if (++lookups % 7 === seed) throw new Error('the servers do not answer')
            return Promise.resolve([...found].sort(() => random.next() - 0.5))
          },
        }
        return bootstrapSeeds(node.system, discovery, { requiredContactPoints: 3 })
      },
    })
    return cluster
  }

  it.each([1, 2, 3])(
    'form one cluster when they start at the same time (seed %i)',
    async (seed) => {
      await using cluster = discovered(seed)
      const { nodes, clock } = cluster

      await cluster.form()

      for (const node of nodes) expect(oldestFirst(node)).toMatch(/^a/)
      expect(clock.now).toBeLessThan(20_000)
    },
  )

  it('join the existing cluster instead of founding another, even if the node with the lowest address crashes and restarts', async () => {
    await using cluster = discovered(1)
    const [a, b, c, d, e] = cluster.nodes
    await Promise.all([a, b, c].map((node) => node.start()))
    await cluster.clock.until(() => cluster.isFormed(['a', 'b', 'c']))

    a.crash()
    await Promise.all([a, d, e].map((node) => node.start()))
    await cluster.clock.until(() => cluster.isFormed())

    expect(oldestFirst(b)).toMatch(/^[bc] [bc] /)
  })
})

describe('bootstrapSeeds (BootstrapCoordinatorSpec)', () => {
  it('returns the addresses once they are stable, despite lookups that fail or hang', async () => {
    await using cluster = await TestCluster.start({ nodes: 1 })
    const [a] = cluster.nodes
    const start = cluster.clock.now
    const answers = [['b:1'], ['b:1', 'a:1'], 'fails', 'hangs'] as const
    let asked = 0
    const discovery: Discovery = {
      lookup: () => {
        const answer = answers[asked++] ?? ['a:1', 'b:1']
        if (answer === 'hangs') return new Promise(() => {})
        return answer === 'fails' ? Promise.reject(new Error('broken')) : Promise.resolve(answer)
      },
    }

    expect(await cluster.run(bootstrapSeeds(a.system, discovery))).toEqual(['a:1', 'b:1'])
    expect(cluster.clock.now - start).toBeGreaterThanOrEqual(6_000)
    expect(cluster.clock.now - start).toBeLessThan(10_000)
  })

  it('rejects after its timeout with the found and required counts if too few nodes are discovered', async () => {
    await using cluster = await TestCluster.start({ nodes: 1 })
    const [a] = cluster.nodes
    const failure = bootstrapSeeds(a.system, Discovery.config(['a:1']), { timeoutMs: 10_000 })

    await expect(cluster.run(failure)).rejects.toThrow(
      'found 1 nodes (a:1) by the configured addresses, needed 2',
    )
  })

  it('includes the DNS name in its error if the lookup finds no nodes', async () => {
    await using cluster = await TestCluster.start({ nodes: 1 })
    const [a] = cluster.nodes
    const nobody = (): Promise<never> =>
      Promise.reject(Object.assign(new Error('nobody'), { code: 'ENOTFOUND' }))
    const servers = { resolve4: nobody, resolve6: nobody, resolveSrv: nobody }
    const misspelled = dnsDiscovery({ name: 'shpo-nodes', port: 2551, servers })
    const failure = bootstrapSeeds(a.system, Discovery.firstOf(misspelled), { timeoutMs: 10_000 })

    await expect(cluster.run(failure)).rejects.toThrow(
      'found 0 nodes by the DNS name shpo-nodes, needed 2',
    )
  })
})
