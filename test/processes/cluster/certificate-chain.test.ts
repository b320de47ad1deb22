import { ActorSystem, Behaviors } from 'troupe/actor'
import { Cluster } from 'troupe/cluster'
import { expect, it, onTestFinished } from 'vitest'
import { certificateAuthority } from '../support/test-certificates.ts'

const logger = { trace() {}, debug() {}, info() {}, warn() {}, error() {}, child: () => logger }

it('nodes connect when tls.ca holds a certificate chain and their certificates come from different authorities in that chain', async () => {
  const root = certificateAuthority('root')
  const division = root.delegate('division')
  const own = division.delegate('cluster')
  const start = (issuer: typeof own, seeds: string[]) => {
    const { key, cert } = issuer.issue(['127.0.0.1'])
    const system = ActorSystem.create(Behaviors.empty, 'shop', { logger })
    onTestFinished(() => system.coordinatedShutdown.run('the test has ended', 'cluster-shutdown'))
    const tls = { key, cert, ca: own.certificate + division.certificate + root.certificate }
    return Cluster.start(system, { host: '127.0.0.1', port: 0, tls, seeds })
  }
  const first = await start(own, [])
  await start(division, [first.self.address])
  await expect.poll(() => first.state.members.length, { timeout: 30_000 }).toBe(2)
})
