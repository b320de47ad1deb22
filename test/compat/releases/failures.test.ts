import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { troupeStart } from '../../processes/support/troupe-command.ts'
import { type Cell, CELLS, expectedOf, KINDS } from '../../troupe/failing-actors.ts'
import { newStore, patienceOf, sidesOf } from './sides.ts'

describe('a caller on release 0.9.0', () => {
  const { released, current } = sidesOf('0.9.0')

  /** On real time, a request can reach the next instance of an actor whose supervisor stops it, or the stopping one. */
  function allowedFor(cell: Cell) {
    const [first, next] = expectedOf(cell)
    const stops = cell.supervisor === 'stop' || (cell.supervisor === 'limit' && cell.bad === 10)
    const isReplaced = stops && cell.fault !== 'stash' && !['local', 'child'].includes(cell.kind)
    const raced = expect.stringMatching(`^(${next}|fresh|NOT_DELIVERED)$`)
    return [first, isReplaced ? raced : next]
  }

  it("gets the expected replies and errors from failing actors on a current node with `defaults: '0.10'`", async () => {
    const variables = { TROUPE_STORE: await newStore('folder'), ...patienceOf('0.9.0') }
    async function start({ project, checkout }: typeof current, own: Record<string, string>) {
      const app = readFileSync(join(import.meta.dirname, 'failures-app.ts'), 'utf8')
      writeFileSync(join(project, 'app.ts'), app.replace('../../troupe/', './'))
      copyFileSync(
        join(import.meta.dirname, '../../troupe/failing-actors.ts'),
        join(project, 'failing-actors.ts'),
      )
      const node = await troupeStart(project, { ...variables, ...own }, checkout)
      onTestFinished(async () => void (await node.stop('SIGKILL')))
      return node
    }
    await start(current, { DEFAULTS: '0.10', TROUPE_ROLES: 'host' })
    const caller = await start(released, { DEFAULTS: '0.9' })

    const results = await Promise.all(
      KINDS.map(async (kind) => (await fetch(`${caller.url}/${kind}`)).json()),
    )

    expect(Object.assign({}, ...results)).toEqual(
      Object.fromEntries(CELLS.map((cell) => [cell.name, allowedFor(cell)])),
    )
  }, 180_000)
})
