import { expect, it } from 'vitest'
import { nodePorts } from '../../../apps/ad-server/src/demo/launcher/http-ports.ts'

it('nodePorts chooses distinct ports for the nodes, below the ephemeral range', async () => {
  const nodes = await nodePorts(3, '127.0.0.1', undefined)
  const ports = nodes.flatMap(({ httpPort, clusterPort }) => [httpPort, clusterPort])

  expect(new Set(ports).size).toBe(6)
  expect(Math.max(...ports)).toBeLessThan(32_768)
  // 10080 is the highest port that `fetch` blocks.
  expect(Math.min(...ports)).toBeGreaterThan(10_080)
})
