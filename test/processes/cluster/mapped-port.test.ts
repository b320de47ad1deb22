import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { expect, it, onTestFinished } from 'vitest'
import { freePorts, startNode, upMembers } from '../support/real-nodes.ts'

it('a node joins through the advertisedPort of a seed node that is behind a port mapping', async () => {
  const [port = 0, advertisedPort = 0] = await freePorts(2)
  const mapping = createServer((outer) =>
    pipeline(outer, connect(port, '127.0.0.1'), outer, () => {}),
  )
  onTestFinished(() => void mapping.close())
  await once(mapping.listen(advertisedPort, '127.0.0.1'), 'listening')
  await using seed = await startNode({ port, advertisedPort })
  await using other = await startNode({ seeds: [seed.cluster.self.address] })

  await other.cluster.whenUp({ timeoutMs: 30_000 })

  expect(upMembers(other)).toContain(`127.0.0.1:${advertisedPort}`)
})

it.each([0, 1.5, 65_536])(
  'Cluster.start rejects an invalid advertisedPort: %s',
  async (advertisedPort) => {
    await expect(startNode({ advertisedPort })).rejects.toMatchObject({ code: 'INVALID_SETTING' })
  },
)
