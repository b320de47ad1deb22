import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it, onTestFinished } from 'vitest'
import { TallyClients } from '../../processes/support/tally-clients.ts'
import { troupeStart } from '../../processes/support/troupe-command.ts'
import { root } from '../../repo/repository.ts'
import { storeKinds } from '../../simulation/seeds.ts'
import { RELEASE } from './releases.ts'
import { bothSides, installApp, newStore, PATIENCE, type Side } from './sides.ts'

describe(`keys in memory beside release ${RELEASE}`, () => {
  const { released, current } = bothSides()

  it.each(storeKinds(['folder', 'PostgreSQL'] as const))(
    'in a %s store lose no write through a rolling upgrade and its rollback, and are reset exactly',
    async (kind) => {
      const app = readFileSync(join(root, 'test/processes/support/tally-sample.ts'), 'utf8')
      for (const side of [released, current]) installApp(side, app)
      const variables = {
        ...PATIENCE,
        TROUPE_ADVERTISED_HOST: '127.0.0.1',
        TROUPE_STORE: await newStore(kind),
      }
      const start = async ({ project, checkout }: Side) => {
        const node = await troupeStart(project, variables, checkout)
        onTestFinished(async () => void (await node.stop('SIGKILL')))
        return node
      }
      const nodes = await Promise.all([released, released, released].map(start))
      const urls = () => nodes.map(({ url }) => url)
      const clients = new TallyClients()
      const replaceAll = async (side: Side) => {
        for (let i = 0; i < 3; i++) {
          nodes.push(await start(side))
          await sleep(1_000)
          const { code, output } = await nodes.shift()!.stop()
          expect([code, output]).toEqual([0, expect.not.stringContaining('changes refused')])
        }
      }
      /** Returns how many uses have been billed twice so far. */
      const excessAfter = async (work: Promise<unknown>) => {
        await clients.writeDuring(work, urls, () => nodes[1]!.url)
        const { count, billed, unbilled } = await clients.expectAllKept(urls())
        return billed + unbilled - count
      }

      expect(await excessAfter(sleep(1_000))).toBe(0)
      expect(await excessAfter(replaceAll(current))).toBe(0)
      expect(await excessAfter(replaceAll(released))).toBe(0)
      expect(clients.confirmed.resets).toBeGreaterThan(10)
    },
    400_000,
  )
})
