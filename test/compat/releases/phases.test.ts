import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { troupeStart } from '../../processes/support/troupe-command.ts'
import { newStore, patienceOf, sidesOf } from './sides.ts'

describe("a three-node cluster on PostgreSQL that is upgraded from release 0.10.0 to `defaults: '0.11'`", () => {
  const { released, current } = sidesOf('0.10.0')

  it('keeps a flag that setup fills, and every count that a disposer flushes, through two deploys and a join', async () => {
    const store = await newStore('PostgreSQL')
    async function start(side: typeof current) {
      copyFileSync(join(import.meta.dirname, 'phases-app.ts'), join(side.project, 'app.ts'))
      const variables = { TROUPE_STORE: store, DEFAULTS: side === current ? '0.11' : '0.10' }
      const node = await troupeStart(
        side.project,
        { ...variables, ...patienceOf('0.10.0') },
        side.checkout,
      )
      onTestFinished(async () => void (await node.stop('SIGKILL')))
      return { ...node, get: async (path: string) => (await fetch(node.url + path)).text() }
    }
    const nodes = [await start(released), await start(released), await start(released)]
    const states = () => Promise.all(nodes.map((node) => node.get('/')))
    expect(await nodes[0]!.get('/enable')).toBe('UpdateSuccess')

    const logs: string[] = []
    for (let i = 0; i < 6; i++) {
      const node = await start(current)
      // A disposer on 0.10.0 loses its counts, so only the new nodes count views.
      for (let views = 0; views < 10; views++) await node.get('/view')
      nodes.push(node)
      logs.push((await nodes.shift()!.stop('SIGTERM')).output)
    }
    nodes.push(await start(current))
    expect(await states()).toEqual(['on 30', 'on 30', 'on 30', 'on 30'])

    for (const node of nodes.splice(0, 3)) logs.push((await node.stop('SIGTERM')).output)
    expect(await states()).toEqual(['on 60'])
    expect(logs.join('\n')).not.toContain('replicated write may be lost')
  }, 300_000)
})
