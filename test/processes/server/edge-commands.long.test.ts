import { once } from 'node:events'
import { copyFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { memoryStorage, openEdge } from 'troupe/edge'
import { expect, it, onTestFinished } from 'vitest'
import { WebSocket } from 'ws'
import { Views } from '../../troupe/edge/app.ts'
import { sampleFolder, troupeDev, troupeStart } from '../support/troupe-command.ts'

function project(hasEdge = true) {
  const folder = sampleFolder()
  if (hasEdge)
    copyFileSync(new URL('../../troupe/edge/app.ts', import.meta.url), join(folder, 'app.ts'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return folder
}

async function totalAt(url: string) {
  await using edge = await openEdge(url, { storage: memoryStorage() })
  return (await edge.whenReached(Views, () => true)).value
}

it('troupe dev loses no update of its edge clients when a node is killed', async () => {
  await using dev = await troupeDev(project())
  const edges = await Promise.all(
    Array.from({ length: 6 }, () => openEdge(dev.url, { storage: memoryStorage() })),
  )
  for (let round = 0; round < 10; round++) {
    for (const edge of edges) await edge.update(Views, (views) => views.increment())
    if (round === 4) process.kill(dev.nodes[0]!.pid, 'SIGKILL')
    await Promise.all(edges.map((edge) => edge.whenSynced({ timeoutMs: 60_000 })))
  }
  await Promise.all(edges.map((edge) => edge.close()))
  expect(await totalAt(dev.url)).toBe(60)

  const closeOf = async (options: object) => {
    const socket = new WebSocket(`${dev.url}/_troupe/edge`, options).on('open', () =>
      socket.send(''),
    )
    return (await once(socket, 'close')).join(' ')
  }
  expect(await closeOf({ origin: dev.url })).toBe('1002 expected a binary frame')
  expect(await closeOf({ headers: { host: 'other.example' } })).toMatch(/^4401 .*foreign Host/)
})

it("troupe start keeps an edge client's synced updates across SIGKILL", async () => {
  const folder = project()
  await using first = await troupeStart(folder)
  await using edge = await openEdge(first.url, { storage: memoryStorage() })
  await edge.update(Views, (views) => views.increment(5))
  await edge.whenSynced()
  expect(await (await fetch(`${first.url}/_troupe/metrics`)).text()).toMatch(
    /edge_writes_total\S* 1\n/,
  )
  await edge.close()
  await first.stop('SIGKILL')

  await using second = await troupeStart(folder)
  await using connected = await openEdge(second.url, { storage: memoryStorage() })
  expect((await connected.whenReached(Views, () => true)).value).toBe(5)
  expect(await second.stop()).toEqual({
    code: 0,
    output: expect.not.stringContaining('still open'),
  })
})

it('an app without the edge option rejects edge connections with status 404', async () => {
  await using node = await troupeStart(project(false))
  await expect(once(new WebSocket(`${node.url}/_troupe/edge`), 'open')).rejects.toThrow('404')
})
