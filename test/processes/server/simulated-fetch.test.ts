import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { runSimulation } from '@troupe/testkit/simulator'
import { expect, it, onTestFinished } from 'vitest'

it('runSimulation stops virtual time during real fetch calls, and completes the calls in the order in which they were made', async () => {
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

it.each([
  ['a mock server may use real timers', () => {}, undefined],
  [
    'simulated code may not call Date.now()',
    () => Date.now(),
    expect.stringContaining('Date.now() was called'),
  ],
])(
  'while a real fetch is pending, runSimulation forbids the real clock only to simulated code: %s',
  async (_, afterFirst, message) => {
    let [hasSecond, hasResumed] = [false, false]
    const server = createServer(({ url }, response) => {
      hasSecond ||= url === '/second'
      let turnsLeft = 20
      const work = () => {
        if (url === '/first' ? hasSecond : hasResumed) turnsLeft--
        if (turnsLeft === 0) response.end('done')
        else setImmediate(work)
      }
      work()
    }).listen(0, '127.0.0.1')
    onTestFinished(() => server.close().closeAllConnections())
    await once(server, 'listening')
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`

    const { error } = await runSimulation(1, { nodes: 1 }, async () => {
      const [first, second] = [fetch(`${url}/first`), fetch(`${url}/second`)]
      await (await first).text()
      hasResumed = true
      afterFirst()
      await second
    })

    expect((error as Error | undefined)?.message).toEqual(message)
  },
)
