import { once } from 'node:events'
import http from 'node:http'
import type { AddressInfo } from 'node:net'
import { World } from '@troupe/testkit/cluster'
import { expect, it, onTestFinished, vi } from 'vitest'
import type * as RealTime from '../../packages/testkit/src/real-time.ts'

// Shortens the real waits, so that the 30 s limit is reached at once.
vi.mock('../../packages/testkit/src/real-time.ts', async (original) => {
  const real = await original<typeof RealTime>()
  const isDoneWithin = (work: Promise<unknown>) => real.isDoneWithin(work, 50)
  return { ...real, pause: real.settled, isDoneWithin, elapsed: () => real.elapsed() * 100 }
})

it.each([
  ['fetch', (url: string) => void fetch(url).catch(() => {})],
  ['node:http', (url: string) => void http.get(url).on('error', () => {})],
])(
  'a simulation fails if an HTTP response never ends (request made with %s)',
  async (_, request) => {
    const server = http.createServer((__, response) => response.write('first part'))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => server.close().closeAllConnections())
    const world = new World(1)
    world.after(1, () => request(`http://127.0.0.1:${(server.address() as AddressInfo).port}`))
    await expect(world.sleep(2)).rejects.toMatchObject({
      code: 'REAL_WORLD_IN_SIMULATION',
      message: expect.stringMatching(/no complete (HTTP )?response within 30000 ms/),
    })
  },
)
