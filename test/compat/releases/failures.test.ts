import { copyFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { troupeStart } from '../../processes/support/troupe-command.ts'
import { type Cell, CELLS, expectedOf, KINDS } from '../../troupe/failing-actors.ts'
import { RELEASE } from './releases.ts'
import { installApp, newStore, PATIENCE, bothSides } from './sides.ts'

describe(`a caller on release ${RELEASE}`, () => {
  const { released, current } = bothSides()

  /** On real time, a request can reach the next instance of an actor whose supervisor stops it, or the stopping one. */
  function allowedFor(cell: Cell) {
    const [first, next] = expectedOf(cell)
    const stops = cell.supervisor === 'stop' || (cell.supervisor === 'limit' && cell.bad === 10)
    const isReplaced = stops && cell.fault !== 'stash' && !['local', 'child'].includes(cell.kind)
    const raced = expect.stringMatching(`^(${next}|fresh|NOT_DELIVERED)$`)
    return [first, isReplaced ? raced : next]
  }

  it('gets the expected replies and errors from failing actors on a current node', async () => {
    const variables = { TROUPE_STORE: await newStore('folder'), ...PATIENCE }
    async function start(side: typeof current, own: Record<string, string> = {}) {
      const app = readFileSync(join(import.meta.dirname, 'failures-app.ts'), 'utf8')
      installApp(side, app.replace('../../troupe/', './'))
      copyFileSync(
        join(import.meta.dirname, '../../troupe/failing-actors.ts'),
        join(side.project, 'failing-actors.ts'),
      )
      const node = await troupeStart(side.project, { ...variables, ...own }, side.checkout)
      onTestFinished(async () => void (await node.stop('SIGKILL')))
      return node
    }
    await start(current, { TROUPE_ROLES: 'host' })
    const caller = await start(released)

    const results = await Promise.all(
      KINDS.map(async (kind) => (await fetch(`${caller.url}/${kind}`)).json()),
    )

    expect(Object.assign({}, ...results)).toEqual(
      Object.fromEntries(CELLS.map((cell) => [cell.name, allowedFor(cell)])),
    )
  }, 180_000)
})
