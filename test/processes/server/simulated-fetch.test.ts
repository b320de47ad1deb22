import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { runSimulation } from '@troupe/testkit/simulator'
import { expect, it, onTestFinished } from 'vitest'

it('stops virtual time during fetch, and resumes callers in call order', async () => {
  const server = createServer(({ url = '' }, response) => {
    if (url === '/reset') response.destroy()
    else {
      response.write('after ')
      setTimeout(() => response.end(url.slice(1)), Number(url.slice(1)))
    }
  }).listen(0, '127.0.0.1')
  onTestFinished(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const original = fetch
  const seen: unknown[] = []
  const { error } = await runSimulation(1, { nodes: 1 }, async ({ clock }) => {
    const start = clock.now
    const get = async (path: string) => {
      const text = await fetch(`http://127.0.0.1:${port}/${path}`).then(
        (response) => response.text(),
        () => 'failed',
      )
      seen.push([text, clock.now - start])
    }
    await Promise.all(['200', 'reset', '0'].map(get))
  })
  expect(error).toBeUndefined()
  expect(seen).toEqual([
    ['after 200', 0],
    ['failed', 0],
    ['after 0', 0],
  ])
  expect(fetch).toBe(original)
})
