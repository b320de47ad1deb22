import { networkInterfaces } from 'node:os'
import { ActorSystem, Behaviors } from '@troupe/actor'
import {
  bootstrapSeeds,
  Cluster,
  dnsDiscovery,
  localClusterSettings,
  type NameServers,
} from '@troupe/cluster'
import { CapturedLogs } from '@troupe/testkit'
import { describe, expect, it, onTestFinished, vi } from 'vitest'

const hasIpv6 = Object.values(networkInterfaces()).some((all) =>
  all?.some(({ address }) => address === '::1'),
)
const PATIENT = { timeoutMs: 60_000 }

function newSystem() {
  const logs = new CapturedLogs()
  const system = ActorSystem.create(Behaviors.empty, 'shop', { logger: logs.logger })
  onTestFinished(() => system.terminate())
  return { system, logs }
}

function startNode(system: ActorSystem, host: string, seeds: readonly string[] = []) {
  const patience = { acceptablePauseMs: 20_000, stallLimitMs: 30_000 }
  return Cluster.start(system, { ...localClusterSettings(), ...patience, host, seeds })
}

/** A running node at `host`, and a discovery whose name has an A and an AAAA record for it. */
async function runningAt(host: string, resolve6: NameServers['resolve6'] = async () => ['::1']) {
  const first = await startNode(newSystem().system, host)
  await first.whenUp(PATIENT)
  const port = Number(first.self.address.split(':').at(-1))
  const servers = { resolve4: async () => ['127.0.0.1'], resolve6, resolveSrv: async () => [] }
  return dnsDiscovery({ name: 'shop.test.', port, servers })
}

async function expectJoined(cluster: Cluster): Promise<void> {
  await cluster.whenUp(PATIENT)
  expect(cluster.state.members).toHaveLength(2)
}

it(
  'a node that advertises IPv4 joins through DNS discovery without querying AAAA records',
  { tags: 'long' },
  async () => {
    const resolve6 = vi.fn(async () => ['::1'])
    const seeds = await (await runningAt('127.0.0.1', resolve6)).lookup()

    await expectJoined(await startNode(newSystem().system, '127.0.0.1', seeds))
    expect(resolve6).not.toHaveBeenCalled()
  },
)

describe.skipIf(!hasIpv6)('a node that advertises IPv6', () => {
  it('joins a cluster through the seeds that dnsDiscovery returns', async () => {
    const seeds = await (await runningAt('::1')).lookup()

    await expectJoined(await startNode(newSystem().system, '::1', seeds))
  })

  it('joins a cluster through bootstrapSeeds, which lists a seed only once even if the seed has both A and AAAA records', async () => {
    const { system } = newSystem()
    const options = { requiredContactPoints: 1, stableMs: 0 }
    const seeds = await bootstrapSeeds(system, await runningAt('::1'), options)

    expect(seeds).toHaveLength(1)
    await expectJoined(await startNode(system, '::1', seeds))
  })

  it(
    'joins through the A records if the query for AAAA records fails',
    { tags: 'long' },
    async () => {
      const { system, logs } = newSystem()
      const discovery = await runningAt('127.0.0.1', () => Promise.reject(new Error('SERVFAIL')))

      await expectJoined(await startNode(system, '::1', await discovery.lookup()))
      expect(logs.records.map(({ phrase }) => phrase)).toContain(
        'seed discovery failed; continuing with the known seeds',
      )
    },
  )
})
