import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { troupe } from '../../processes/support/troupe-command.ts'
import { RELEASE } from './releases.ts'
import { bothSides, installApp, newStore, type Side } from './sides.ts'

const APP = `import { defineApp, entity, GCounterKey, writeAll } from 'troupe'
const Views = GCounterKey.create('views')
const page = entity('page', { state: 0, methods: { view: (self) => ++self.state } })
export default defineApp({
  name: 'pages',
  entities: { page },
  durableKeys: ['views'],
  http: ({ client, data }) => async ({ url }, response) => {
    await data.update(Views, (views) => views.increment(), { consistency: writeAll({ timeoutMs: 30_000 }) })
    response.end(await client.page(url).view() + ' ' + data.read(Views).value)
  },
})`

describe(`the folder of troupe dev of release ${RELEASE}`, () => {
  const { released, current } = bothSides()

  it('opens with its entities and durable keys, with any number of nodes, and after a rollback', async () => {
    const data = join(await newStore('folder'), 'data')
    /** Views one page through each node, and returns the page's and the key's last counts. */
    async function view(side: Side, nodes: number, signal: NodeJS.Signals): Promise<string> {
      installApp(side, APP)
      const flags = ['--json', '--port', '0', '--data', data, '--nodes', String(nodes)]
      await using dev = troupe(side.project, ['dev', ...flags], {}, side.checkout)
      const ready = JSON.parse(await dev.line('"event":"ready"')) as { nodes: { url: string }[] }
      let counts = ''
      for (const { url } of ready.nodes) counts = await (await fetch(`${url}/home`)).text()
      await dev.stop(signal)
      return counts
    }

    expect(await view(released, 3, 'SIGKILL')).toBe('3 3')
    expect(await view(current, 1, 'SIGTERM')).toBe('4 4')
    expect(await view(current, 3, 'SIGKILL')).toBe('7 7')
    expect(await view(released, 3, 'SIGTERM')).toBe('10 10')
  }, 400_000)
})
